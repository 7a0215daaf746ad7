package login

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jcmturner/gokrb5/v8/client"
	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/iana/msgtype"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
)

// fakeKDC grants all tickets to the user of useRealm.
type fakeKDC struct {
	keyVersion  int
	hasOtherKey bool
	isDown      bool
	requests    atomic.Int32
}

func (k *fakeKDC) serve(socket net.Listener, key types.EncryptionKey) {
	if k.hasOtherKey {
		key.KeyValue = make([]byte, len(key.KeyValue))
	}
	for {
		nc, err := socket.Accept()
		if err != nil {
			return
		}
		k.requests.Add(1)
		var size uint32
		binary.Read(nc, binary.BigEndian, &size)
		if request, err := io.ReadAll(io.LimitReader(nc, int64(size))); err == nil && !k.isDown {
			response, _ := k.grant(request, key)
			nc.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(response))), response...))
		}
		nc.Close()
	}
}

func (k *fakeKDC) grant(request []byte, key types.EncryptionKey) ([]byte, error) {
	reply := func(asked messages.KDCReqBody, kind int, usage uint32) messages.KDCRepFields {
		now := time.Now().UTC().Add(-time.Minute)
		granted := messages.EncKDCRepPart{
			Key: key, Nonce: asked.Nonce, Flags: types.NewKrbFlags(), AuthTime: now, EndTime: now.Add(time.Hour), SRealm: "R", SName: asked.SName,
		}
		plain, _ := granted.Marshal()
		encrypted, _ := crypto.GetEncryptedData(plain, key, usage, k.keyVersion)
		ticket := messages.Ticket{TktVNO: 5, Realm: "R", SName: asked.SName, EncPart: encrypted}
		return messages.KDCRepFields{PVNO: 5, MsgType: kind, CRealm: "R", CName: asked.CName, Ticket: ticket, EncPart: encrypted}
	}
	var first messages.ASReq
	if first.Unmarshal(request) == nil {
		return (&messages.ASRep{KDCRepFields: reply(first.ReqBody, msgtype.KRB_AS_REP, keyusage.AS_REP_ENCPART)}).Marshal()
	}
	var second messages.TGSReq
	second.Unmarshal(request)
	return (&messages.TGSRep{KDCRepFields: reply(second.ReqBody, msgtype.KRB_TGS_REP, keyusage.TGS_REP_ENCPART_SESSION_KEY)}).Marshal()
}

func logInAt(t *testing.T, kdcs ...*fakeKDC) error {
	var sockets []net.Listener
	var addresses []string
	for range kdcs {
		socket, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer socket.Close()
		sockets, addresses = append(sockets, socket), append(addresses, socket.Addr().String())
	}
	useRealm(t, strings.Join(addresses, "\nkdc="))
	m, err := Mechanism(Settings{KerberosKeytab: "keys", KerberosPrincipal: "a"})
	if err != nil {
		t.Fatal(err)
	}
	m.(*gssapi).patience = time.Hour
	keys, _ := keytab.Load("keys")
	for i, k := range kdcs {
		go k.serve(sockets[i], keys.Entries[0].Key)
	}
	_, _, err = m.Authenticate(t.Context(), "localhost:1")
	return err
}

func TestKDCHasAnotherKeyVersion(t *testing.T) {
	for _, version := range []int{1, 3, 300} {
		if err := logInAt(t, &fakeKDC{keyVersion: version}); err != nil {
			t.Errorf("version %d: %v", version, err)
		}
	}
	expectLine(t, fmt.Sprint(logInAt(t, &fakeKDC{keyVersion: 3, hasOtherKey: true}, &fakeKDC{})), "check the keytab")
}

func TestKDCsAreAskedInOrder(t *testing.T) {
	for range 5 {
		down, spare := &fakeKDC{isDown: true}, &fakeKDC{}
		if err := logInAt(t, down, &fakeKDC{}, spare); err != nil || down.requests.Load() != 1 || spare.requests.Load() != 0 {
			t.Fatalf("%d requests to the first KDC, %d to the third: %v", down.requests.Load(), spare.requests.Load(), err)
		}
	}
	expectLine(t, fmt.Sprint(logInAt(t, &fakeKDC{isDown: true}, &fakeKDC{isDown: true})), "check that the KDC")
}

func TestSilentKDCIsSkipped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clients := []*client.Client{{}, {}}
		answer := askInOrder(clients, kdcPatience, func(c *client.Client) kdcAnswer {
			if c == clients[0] {
				<-t.Context().Done()
				return kdcAnswer{err: errKDCDown}
			}
			return kdcAnswer{client: c}
		})
		if answer.client != clients[1] {
			t.Errorf("the answer is %+v", answer)
		}
	})
}
