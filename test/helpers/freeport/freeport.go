// Package freeport reserves loopback ports for tests that must know a port before a server listens on it.
//
// A port that was found by listening on port 0 does not stay free: the kernel may give it to the next listener or
// outgoing connection of any process.
package freeport

import (
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
)

// The range is below the one that the kernel uses for outgoing connections. It begins above 10080, the highest port that browsers
// refuse to connect to.
const first, count = 10_100, 8_900

// reservations keeps the garbage collector from closing the UDP sockets.
var reservations sync.Map

// Number returns a free TCP port, or panics. It reserves the port by holding the UDP port of the same number until the
// process exits. So no other caller gets the port, even in another process.
func Number() int {
	for range 1000 {
		if port := first + rand.N(count); reserve(port) {
			return port
		}
	}
	panic("freeport: found no free port")
}

// Address reserves a port like Number, and returns its loopback address.
func Address() string { return address(Number()) }

func address(port int) string { return fmt.Sprint("127.0.0.1:", port) }

func reserve(port int) bool {
	udp, err := net.ListenPacket("udp", address(port))
	if err != nil {
		return false
	}
	reservations.Store(port, udp)
	// Do not test by listening: a child process that is just starting would hold the socket for a moment.
	nc, err := net.Dial("tcp", address(port))
	if err == nil {
		nc.Close()
	}
	return err != nil
}
