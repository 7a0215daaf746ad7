package login

import (
	"encoding/binary"
	"fmt"
	"math"
	"runtime"
	"slices"
	"testing"
)

// ticketCache returns a file of version 4 with one ticket. It claims these counts, but has no elements for them.
func ticketCache(addresses, authorizations uint32) string {
	number := func(n uint32) []byte { return binary.BigEndian.AppendUint32(nil, n) }
	user := slices.Concat(number(1), number(1), number(1), []byte("R"), number(1), []byte("a"))
	key := slices.Concat([]byte{0, 18}, number(32), make([]byte, 32))
	return string(slices.Concat([]byte{5, 4, 0, 0}, user, user, user, key, make([]byte, 21), number(addresses), number(authorizations), make([]byte, 8)))
}

func TestDamagedCountsInATicketCache(t *testing.T) {
	useRealm(t, "")
	for _, c := range []struct {
		addresses, authorizations uint32
		want                      string
	}{
		{0, 0, "cannot use the ticket cache"}, // it is readable, but has no ticket-granting ticket
		{1 << 24, 0, "cannot read the ticket cache"},
		{0, 1 << 24, "cannot read the ticket cache"},
		{math.MaxUint32, 0, "cannot read the ticket cache"},
	} {
		writeFile(t, "cache", ticketCache(c.addresses, c.authorizations))
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := Mechanism(Settings{JAASConfig: "Krb5LoginModule required useTicketCache=true ticketCache=cache;"})
		runtime.ReadMemStats(&after)
		expectLine(t, fmt.Sprint(err), c.want)
		if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 256<<20 {
			t.Errorf("%d addresses and %d authorizations: %d bytes were allocated", c.addresses, c.authorizations, allocated)
		}
	}
}
