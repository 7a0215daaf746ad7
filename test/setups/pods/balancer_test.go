//go:build helm && linux

package pods

import (
	"fmt"
	"io"
	"net"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// balancers is the subnet of the load balancers.
const balancers = "10.31.0"

func (s service) isBalancer() bool { return s.Spec.Type == "LoadBalancer" }

// startBalancers gives each new Service of that type an address, and the name that it asks ExternalDNS for.
func (k *kubernetes) startBalancers() {
	for _, s := range k.services {
		name := s.Metadata.Annotations["external-dns.alpha.kubernetes.io/hostname"]
		if !s.isBalancer() || k.hosts[name] != nil {
			continue
		}
		address := fmt.Sprint(balancers, ".", len(k.hosts))
		ip(k.t, "address add %s/32 dev lo", address)
		for _, port := range s.Spec.Ports {
			l, err := net.Listen("tcp", fmt.Sprint(address, ":", port.Port))
			rig.Check(k.t, err)
			k.t.Cleanup(func() { l.Close() })
			go func() {
				for client, err := l.Accept(); err == nil; client, err = l.Accept() {
					go k.forward(client, s, port.Port)
				}
			}()
		}
		k.change(func() { k.hosts[name] = []string{address} })
	}
}

// forward connects a client to a pod of a Service, until one of them closes the connection.
func (k *kubernetes) forward(client net.Conn, s service, port int) {
	defer client.Close()
	address, ok := k.endpoint(s)
	if !ok {
		return
	}
	server, err := net.DialTimeout("tcp", fmt.Sprint(address, ":", port), time.Second)
	if err != nil {
		return
	}
	go func() {
		io.Copy(server, client)
		server.Close()
	}()
	io.Copy(client, server)
}

func (k *kubernetes) endpoint(s service) (address string, ok bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, p := range k.pods {
		if s.selects(p) {
			return p.address, true
		}
	}
	return "", false
}
