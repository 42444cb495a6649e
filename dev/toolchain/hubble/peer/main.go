// Command hubble-peer is the Hubble server of one node, made of Cilium's own parser, ring and services. In place of a
// datapath it has an HTTP endpoint that reports drops; see datapath.go.
package main

import (
	"flag"
	"log"
	"log/slog"
	"net"
	"net/http"

	"github.com/cilium/cilium/pkg/hubble/container"
	"github.com/cilium/cilium/pkg/hubble/defaults"
	"github.com/cilium/cilium/pkg/hubble/monitor"
	"github.com/cilium/cilium/pkg/hubble/observer"
	"github.com/cilium/cilium/pkg/hubble/observer/namespace"
	"github.com/cilium/cilium/pkg/hubble/observer/observeroption"
	"github.com/cilium/cilium/pkg/hubble/parser"
	"github.com/cilium/cilium/pkg/hubble/peer"
	"github.com/cilium/cilium/pkg/hubble/peer/serviceoption"
	"github.com/cilium/cilium/pkg/hubble/server"
	"github.com/cilium/cilium/pkg/hubble/server/serveroption"
	"github.com/cilium/cilium/pkg/node"
	"github.com/cilium/cilium/pkg/node/addressing"
	nodes "github.com/cilium/cilium/pkg/node/types"
)

// onlyNode tells Relay of this node.
type onlyNode nodes.Node

func (n onlyNode) Subscribe(handler node.Handler) { handler.NodeAdd(nodes.Node(n)) }
func (n onlyNode) Unsubscribe(node.Handler)       {}

func main() {
	address := flag.String("address", "127.0.0.1", "serves Hubble on port 4244 and the datapath on port 4246")
	name := flag.String("node", "node-1", "name of the node")
	quiet := flag.Bool("quiet", false, "has no events before the first drop, as an agent that has just started")
	flag.Parse()

	nodes.SetName(*name)
	logger, pods := slog.Default(), &pods{}
	decoder, err := parser.New(logger, pods, nil, nil, pods, nil, nil, nil)
	exitOn(err)
	ring, err := observer.NewLocalServer(decoder, namespace.NewManager(), logger,
		observeroption.WithMaxFlows(container.Capacity4095),
		observeroption.WithMonitorBuffer(1<<15),
		observeroption.WithLostEventSendInterval(defaults.LostEventSendInterval))
	exitOn(err)
	go ring.Start()

	self := onlyNode{Name: *name, IPAddresses: []nodes.Address{{Type: addressing.NodeInternalIP, IP: net.ParseIP(*address)}}}
	hubble, err := server.NewServer(logger,
		serveroption.WithTCPListener(*address+":4244"),
		serveroption.WithInsecure(),
		serveroption.WithObserverService(ring),
		serveroption.WithPeerService(peer.NewService(self, serviceoption.WithoutTLSInfo())))
	exitOn(err)

	path := &datapath{monitor.NewConsumer(ring, defaults.LostEventSendInterval), pods}
	if !*quiet {
		path.otherEvents()
	}
	go func() { exitOn(hubble.Serve()) }()
	exitOn(http.ListenAndServe(*address+":4246", path))
}

func exitOn(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
