//go:build kafka

package securitytest

import (
	"encoding/binary"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

func framed(req kmsg.Request) []byte { return kmsg.NewRequestFormatter().AppendRequest(nil, req, 1) }

func rawToken(token string) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(token))), token...)
}

// TestSameSASLAsKafka sends unusual SASL exchanges to the broker and to kcoord, and compares the bytes of the responses.
// Each exchange ends with a Heartbeat, for which the user has no right.
func TestSameSASLAsKafka(t *testing.T) {
	t.Parallel()
	k := sharedCluster()
	n := k.startGateway(t)
	handshake := func(version int16, mechanism string) []byte {
		return framed(&kmsg.SASLHandshakeRequest{Version: version, Mechanism: mechanism})
	}
	token := func(token string) []byte {
		return framed(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte(token)})
	}
	const good, wrong, badBearer = "\x00none\x00none", "\x00none\x00wrong", "n,,\x01auth=Bearer a.b.\x01\x01"
	plain, rawPlain, oauth := handshake(1, "PLAIN"), handshake(0, "PLAIN"), handshake(1, "OAUTHBEARER")
	for name, frames := range map[string][][]byte{
		"no SASL":                 {},
		"no handshake":            {token(good)},
		"unknown mechanism":       {handshake(1, "plain")},
		"wrong password":          {plain, token(wrong), token(good)},
		"empty token":             {plain, token("")},
		"other authorization id":  {plain, token("admin" + good)},
		"two handshakes":          {plain, plain},
		"two logins":              {plain, token(good), plain, token("\x00admin\x00admin")},
		"late raw handshake":      {plain, token(good), rawPlain},
		"raw token":               {rawPlain, rawToken(good)},
		"wrong raw token":         {rawPlain, rawToken(wrong)},
		"two raw tokens":          {rawPlain, rawToken(good), rawToken(good)},
		"request for a raw token": {rawPlain, token(good)},
		"raw token for a request": {plain, rawToken(good)},
		"rejected bearer":         {oauth, token(badBearer), token("\x01")},
		"rejected raw bearer":     {handshake(0, "OAUTHBEARER"), rawToken(badBearer)},
		"new start":               {oauth, token(badBearer), plain},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			frames := append(frames, framed(&kmsg.HeartbeatRequest{Group: "g"}))
			if want, got := responsesTo(t, k.at, frames), responsesTo(t, n.at, frames); got != want {
				t.Errorf("\nkcoord: %s\nKafka:  %s", got, want)
			}
		})
	}
}

// responsesTo sends one frame after the other on a new connection, until the connection is closed.
func responsesTo(t *testing.T, at addresses, frames [][]byte) (responses string) {
	c, err := dialRetriably(t.Context(), at["CLIENT"], nil)
	rig.Check(t, err)
	defer c.Close()
	rig.Check(t, c.SetDeadline(time.Now().Add(waitLimit)))
	for _, frame := range frames {
		_, _ = c.Write(frame) // the read fails too
		var size uint32
		err := binary.Read(c, binary.BigEndian, &size)
		if isClosed(err) {
			return responses + "closed"
		}
		rig.Check(t, err)
		response := make([]byte, size)
		_, err = io.ReadFull(c, response)
		rig.Check(t, err)
		responses += fmt.Sprintf("%q ", response)
	}
	return responses
}
