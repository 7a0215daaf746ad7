package liveness

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestAcknowledgementsWithoutProgress(t *testing.T) {
	info := unix.TCPInfo{Retransmits: maxRetransmits, Unacked: 1, Last_data_sent: 2000, Last_ack_recv: 1000, Last_data_recv: 12000}
	if got, want := silenceIn(&info), (silence{length: time.Second}); got != want {
		t.Errorf("with a full window: got %+v, want %+v", got, want)
	}
	info.Snd_wnd = 64 << 10
	if got, want := silenceIn(&info), (silence{length: 12 * time.Second, isAckDue: true}); got != want {
		t.Errorf("with an open window: got %+v, want %+v", got, want)
	}
}

func TestResetIsNoSilence(t *testing.T) {
	info := unix.TCPInfo{State: unix.BPF_TCP_CLOSE, Probes: 1, Last_ack_recv: 70000, Last_data_recv: 70000}
	if got := silenceIn(&info); got.isAckDue {
		t.Errorf("got %+v", got)
	}
}
