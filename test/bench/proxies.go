//go:build linux

package main

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// spliceVariable turns this program into the splice proxy, which needs a process of its own for its CPU time. The value
// has the proxy's address and the broker's.
const spliceVariable = "KCOORD_BENCH_SPLICE"

// serveSplicesIfAsked does not return if spliceVariable is set.
func serveSplicesIfAsked() {
	address, broker, isAsked := strings.Cut(os.Getenv(spliceVariable), " ")
	if isAsked {
		fmt.Fprintln(os.Stderr, "bench:", serveSplices(address, broker))
		os.Exit(1)
	}
}

func serveSplices(address, broker string) error {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	for {
		client, err := l.Accept()
		if err != nil {
			return err
		}
		upstream, err := net.Dial("tcp", broker)
		if err != nil {
			return err
		}
		go spliceAll(upstream, client)
		go spliceAll(client, upstream)
	}
}

// spliceAll relies on package net, which copies between TCP sockets with splice(2).
func spliceAll(dst, src net.Conn) {
	defer dst.Close()
	_, _ = io.Copy(dst, src) // the client reports a failure
}

// startSpliceProxy starts a proxy in Go that only calls splice(2).
func (b *bench) startSpliceProxy(broker *rig.Listener) *server {
	self, err := os.Executable()
	b.check(err)
	cmd, address := exec.Command(self), freeport.Address()
	cmd.Env = append(os.Environ(), spliceVariable+"="+address+" "+broker.Address)
	return b.startProxy("splice proxy", address, cmd)
}

// findHAProxy returns the path of haproxy, or "" if it is missing outside CI.
func (b *bench) findHAProxy() string {
	for _, name := range []string{"haproxy", "/usr/sbin/haproxy"} { // Debian has /usr/sbin only on root's PATH
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	const missing = "haproxy is not on PATH: install the package haproxy to compare kcoord with it"
	if os.Getenv("CI") == "true" {
		b.t.Fatal(missing)
	}
	b.t.Logf("bench: %s", missing)
	return ""
}

const haproxyConfig = `global
  maxconn 100
defaults
  mode tcp
  option splice-request
  option splice-response
  timeout connect 1m
  timeout client 1h
  timeout server 1h
listen kafka
  bind %s
  server broker %s
`

// startHAProxy starts haproxy as a TCP proxy. In front of a listener with TLS it decrypts and encrypts again, as kcoord
// does.
func (b *bench) startHAProxy(path string, broker *rig.Listener) *server {
	address := freeport.Address()
	bind, upstream := address, broker.Address
	if broker.Protocol == "SSL" {
		bind += " ssl crt " + rig.SecuredFile("server.pem")
		upstream += " ssl ca-file " + rig.SecuredFile("ca.crt")
	}
	file := filepath.Join(b.t.TempDir(), "haproxy.cfg")
	b.check(os.WriteFile(file, fmt.Appendf(nil, haproxyConfig, bind, upstream), 0o600))
	return b.startProxy("haproxy", address, exec.Command(path, "-db", "-f", file))
}

func (b *bench) startProxy(name, address string, cmd *exec.Cmd) *server {
	p := rig.Background(b.t, name, cmd)
	rig.Retry(b.t, name+" to listen", func() error {
		if !p.Runs() {
			b.t.Fatalf("%s exited during the start: %s", name, p.Log())
		}
		nc, err := net.Dial("tcp", address)
		if err == nil {
			nc.Close()
		}
		return err
	})
	return &server{name: name, address: rig.Address(address), processes: []process{p}}
}
