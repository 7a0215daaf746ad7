//go:build linux

package main

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// The addresses of a soak exist only in its own namespaces. scripts/quorum-soak.sh sets up the router's address.
const (
	soakSubnet = "10.17.0"
	router     = soakSubnet + ".254"
)

// ip runs the command of that name.
func (c *cluster) ip(format string, args ...any) {
	c.run(strings.Fields("ip " + fmt.Sprintf(format, args...))...)
}

// createNetwork gives each node a network namespace. The namespace of this process becomes their router.
func (c *cluster) createNetwork() {
	if c.run("ip", "route") != "" {
		c.fail(errors.New("this network namespace is in use: run scripts/soak.sh quorum, which creates a new one"))
	}
	if c.err() != nil {
		return
	}
	c.check(os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0))
	for _, n := range c.nodes {
		c.ip("netns add %s", n)
		c.ip("link add name %s up type veth peer name eth0 netns %[1]s", n)
		c.ip("-n %s link set lo up", n)
		c.ip("-n %s link set eth0 up", n)
		c.ip("-n %s address add %s peer %s dev eth0", n, n.host, router)
		c.ip("-n %s route add %s.0/24 via %s", n, soakSubnet, router)
		c.ip("route add %s dev %s src %s", n.host, n, router)
		n.enter = []string{"nsenter", "--net=/run/netns/" + n.String()}
	}
}

// drop makes the router drop packets silently. The selector of ip-rule(8) limits the rule to some of the packets.
func (c *cluster) drop(from, to []*node, selector string) (heal func()) {
	change := func(verb string) {
		for _, f := range from {
			for _, t := range to {
				c.ip("rule %s iif %s to %s %s blackhole", verb, f, t.host, selector)
			}
		}
	}
	change("add")
	return func() { change("del") }
}

// createCertificate turns on mutual TLS, with one self-signed certificate for all nodes.
func (c *cluster) createCertificate() {
	key, certificate := filepath.Join(c.dir, "key.pem"), filepath.Join(c.dir, "certificate.pem")
	var names []string
	for _, n := range c.nodes {
		names = append(names, "IP:"+n.host)
		n.flags = append(n.flags, "--set", "quorum.ssl.key.location="+key,
			"--set", "quorum.ssl.keystore.location="+certificate, "--set", "quorum.ssl.truststore.location="+certificate)
	}
	c.run("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=soak", "-keyout", key, "-out", certificate,
		"-addext", "subjectAltName="+strings.Join(names, ","), "-addext", "extendedKeyUsage=serverAuth,clientAuth")
	pair, err := tls.LoadX509KeyPair(certificate, key)
	if c.check(err) {
		c.tls = &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: x509.NewCertPool(), ServerName: c.nodes[0].host}
		c.tls.RootCAs.AddCert(pair.Leaf)
	}
}
