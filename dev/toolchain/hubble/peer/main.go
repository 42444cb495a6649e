// Command hubble-peer is the Hubble server of one node, made of Cilium's own parser, ring and services. In place of a
// datapath it has an HTTP endpoint that reports drops; see datapath.go.
package main

import (
	"cmp"
	"flag"
	"log"
	"log/slog"
	"net"
	"net/http"
	"path"
	"strings"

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
	"github.com/cilium/cilium/pkg/option"
)

// knownNodes tells Relay of the nodes.
type knownNodes []nodes.Node

func (known knownNodes) Subscribe(handler node.Handler) {
	for _, n := range known {
		handler.NodeAdd(n)
	}
}

func (knownNodes) Unsubscribe(node.Handler) {}

// newNode takes a name of the form NODE or CLUSTER/NODE.
func newNode(name, address string) nodes.Node {
	cluster, name := path.Split(name)
	return nodes.Node{
		Name:        name,
		Cluster:     cmp.Or(strings.TrimSuffix(cluster, "/"), "default"),
		IPAddresses: []nodes.Address{{Type: addressing.NodeInternalIP, IP: net.ParseIP(address)}},
	}
}

func main() {
	address := flag.String("address", "127.0.0.1", "serves Hubble on port 4244 and the datapath on port 4246")
	name := flag.String("node", "node-1", "name of the node, or CLUSTER/NODE")
	other := flag.String("other", "", "NAME=IP of another node that Relay is told of")
	quiet := flag.Bool("quiet", false, "has no events before the first drop, as an agent that has just started")
	flag.Parse()

	known := knownNodes{newNode(*name, *address)}
	if name, address, found := strings.Cut(*other, "="); found {
		known = append(known, newNode(name, address))
	}
	nodes.SetName(known[0].Name)
	option.Config.ClusterName = known[0].Cluster
	logger, pods := slog.Default(), &pods{}
	decoder, err := parser.New(logger, pods, nil, nil, pods, nil, nil, nil)
	exitOn(err)
	ring, err := observer.NewLocalServer(decoder, namespace.NewManager(), logger,
		observeroption.WithMaxFlows(container.Capacity4095),
		observeroption.WithMonitorBuffer(1<<15),
		observeroption.WithLostEventSendInterval(defaults.LostEventSendInterval))
	exitOn(err)
	go ring.Start()

	hubble, err := server.NewServer(logger,
		serveroption.WithTCPListener(*address+":4244"),
		serveroption.WithInsecure(),
		serveroption.WithObserverService(ring),
		serveroption.WithPeerService(peer.NewService(known, serviceoption.WithoutTLSInfo())))
	exitOn(err)

	drops := &datapath{monitor.NewConsumer(ring, defaults.LostEventSendInterval), pods}
	if !*quiet {
		drops.otherEvents()
	}
	go func() { exitOn(hubble.Serve()) }()
	exitOn(http.ListenAndServe(*address+":4246", drops))
}

func exitOn(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
