package main

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"net"
	"net/http"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"github.com/cilium/cilium/pkg/monitor"
	"github.com/cilium/cilium/pkg/monitor/agent/consumer"
	"github.com/cilium/cilium/pkg/monitor/api"
)

const policyDenied = 133

// report is the JSON body of a request: Count denied IPv4 datagrams, or Lost events of the kernel.
type report struct {
	Source, Destination pod
	Count               int
	Lost                uint64
}

// datapath turns reports into the notifications of Cilium's BPF programs.
type datapath struct {
	events consumer.MonitorConsumer
	pods   *pods
}

func (d *datapath) ServeHTTP(response http.ResponseWriter, request *http.Request) {
	var r report
	if err := json.NewDecoder(request.Body).Decode(&r); err != nil {
		http.Error(response, err.Error(), http.StatusBadRequest)
		return
	}
	if r.Lost > 0 {
		d.events.NotifyPerfEventLost(r.Lost, 0)
	}
	for range r.Count {
		d.deny(r.Source, r.Destination)
	}
	d.otherEvents()
}

// otherEvents does what the traffic of a real node does: Hubble shows an event only when a later one exists.
func (d *datapath) otherEvents() {
	for range 2 {
		d.events.NotifyAgentEvent(api.MessageTypeAgent, api.StartMessage(time.Now()))
	}
}

// deny reports a packet twice, as the datapath does: the verdict of the policy, then the drop.
func (d *datapath) deny(source, destination pod) {
	d.pods.Store(source.Address.Addr(), source)
	d.pods.Store(destination.Address.Addr(), destination)
	frame := datagram(source, destination)
	endpoint, length := cmp.Or(destination.ID, source.ID), len(frame)
	for _, header := range []any{
		monitor.PolicyVerdictNotify{Type: api.MessageTypePolicyVerdict, Source: endpoint, Verdict: -policyDenied,
			OrigLen: uint32(length), CapLen: uint16(length)},
		monitor.DropNotify{Type: api.MessageTypeDrop, Source: endpoint, SubType: policyDenied,
			OrigLen: uint32(length), CapLen: uint16(length), Version: monitor.DropNotifyVersion3},
	} {
		encoded, err := binary.Append(nil, binary.NativeEndian, header)
		exitOn(err)
		d.events.NotifyPerfEvent(append(encoded, frame...), 0)
	}
}

func datagram(source, destination pod) []byte {
	from, to, mac := source.Address, destination.Address, make(net.HardwareAddr, 6)
	buffer := gopacket.NewSerializeBuffer()
	exitOn(gopacket.SerializeLayers(buffer, gopacket.SerializeOptions{FixLengths: true},
		&layers.Ethernet{SrcMAC: mac, DstMAC: mac, EthernetType: layers.EthernetTypeIPv4},
		&layers.IPv4{Version: 4, Protocol: layers.IPProtocolUDP, SrcIP: from.Addr().AsSlice(), DstIP: to.Addr().AsSlice()},
		&layers.UDP{SrcPort: layers.UDPPort(from.Port()), DstPort: layers.UDPPort(to.Port())}))
	return buffer.Bytes()
}
