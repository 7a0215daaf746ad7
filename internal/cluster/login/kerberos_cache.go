package login

import (
	"encoding/binary"

	"github.com/jcmturner/gokrb5/v8/credentials"
)

// parseTicketCache checks the structure of the file before the Kerberos library parses it. When the library reads the length of a
// list, it allocates the whole list at once. A damaged length could make that allocation fail, and Go cannot recover from that.
// Like the library, parseTicketCache panics on a damaged file: see readKerberosFile.
func parseTicketCache(cache *credentials.CCache, data []byte) error {
	w := cacheWalker{rest: data, order: binary.BigEndian}
	w.version = w.take(2)[1]
	if w.version < 3 {
		w.order = binary.NativeEndian
	}
	if w.version == 4 {
		w.take(int(w.order.Uint16(w.take(2)))) // the header
	}
	w.principal()
	for len(w.rest) > 0 {
		w.credential()
	}
	return cache.Unmarshal(data)
}

// cacheWalker steps through a ticket cache in MIT's file format, without decoding the contents. It panics if the data ends too
// early.
type cacheWalker struct {
	rest    []byte
	version byte
	order   binary.ByteOrder
}

func (w *cacheWalker) take(n int) (taken []byte) {
	taken, w.rest = w.rest[:n], w.rest[n:]
	return taken
}

func (w *cacheWalker) count() int { return int(w.order.Uint32(w.take(4))) }
func (w *cacheWalker) data()      { w.take(w.count()) }

func (w *cacheWalker) principal() {
	realms := 0 // version 1 counts the realm as a component
	if w.version > 1 {
		w.take(4) // the type of the name
		realms = 1
	}
	for range w.count() + realms {
		w.data()
	}
}

func (w *cacheWalker) credential() {
	w.principal() // the client
	w.principal() // the server
	w.take(2)     // the type of the key
	if w.version == 3 {
		w.take(2)
	}
	w.data()            // the key
	w.take(4*4 + 1 + 4) // four timestamps, a boolean and the flags
	w.typedList()       // the addresses
	w.typedList()       // the authorization data
	w.data()            // the ticket
	w.data()            // the second ticket
}

func (w *cacheWalker) typedList() {
	for range w.count() {
		w.take(2)
		w.data()
	}
}
