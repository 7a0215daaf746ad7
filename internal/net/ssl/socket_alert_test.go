package ssl

import (
	"bytes"
	"net"
	"testing"
)

type recordingConn struct {
	net.Conn
	written bytes.Buffer
}

func (c *recordingConn) Write(b []byte) (int, error) { return c.written.Write(b) }

// A read or CloseWrite can send an alert while a long write gathers its records.
func TestAlertIsNotGathered(t *testing.T) {
	nc := &recordingConn{}
	s := &socket{Conn: nc}
	s.gatherIn(make([]byte, 4*maxPlainText))
	data, alert := bytes.Repeat([]byte("d"), maxPlainText), bytes.Repeat([]byte("a"), 24)
	if _, err := s.Write(data); err != nil || nc.written.Len() > 0 {
		t.Fatalf("sent %d bytes, %v", nc.written.Len(), err)
	}
	if _, err := s.Write(alert); err != nil || !bytes.Equal(nc.written.Bytes(), append(data, alert...)) {
		t.Errorf("sent %d bytes, %v", nc.written.Len(), err)
	}
}
