package main

import (
	"net/netip"
	"sync"

	"github.com/cilium/cilium/pkg/hubble/parser/getters"
	"github.com/cilium/cilium/pkg/hubble/testutils"
	"github.com/cilium/cilium/pkg/ipcache"
)

// pod is one end of a reported packet. Only a pod of this node has an endpoint ID.
type pod struct {
	Address   netip.AddrPort
	Namespace string
	ID        uint16
}

// pods answers the parser from what the reports have said of each address.
type pods struct{ sync.Map }

func (p *pods) at(address netip.Addr) pod {
	stored, _ := p.Load(address)
	found, _ := stored.(pod)
	return found
}

func (p *pods) GetEndpointInfo(address netip.Addr) (getters.EndpointInfo, bool) {
	found := p.at(address)
	return &testutils.FakeEndpointInfo{ID: uint64(found.ID), PodNamespace: found.Namespace}, found.ID != 0
}

func (p *pods) GetK8sMetadata(address netip.Addr) *ipcache.K8sMetadata {
	return &ipcache.K8sMetadata{Namespace: p.at(address).Namespace}
}

func (p *pods) GetEndpointInfoByID(uint16) (getters.EndpointInfo, bool) { return nil, false }
func (p *pods) LookupSecIDByIP(netip.Addr) (ipcache.Identity, bool)     { return ipcache.Identity{}, false }
