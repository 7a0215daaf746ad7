package server

import (
	"net"
	"testing"
	"time"
)

func TestNoSystemd(t *testing.T) {
	t.Setenv("NOTIFY_SOCKET", "")
	n := newSystemdNotifier()
	n.ready()
	n.runWatchdog(nil, func() { t.Error("the watchdog runs without systemd") })
	t.Setenv("NOTIFY_SOCKET", t.TempDir()+"/none")
	newSystemdNotifier().ready()
}

// listenAsSystemd opens a socket like systemd's and sets NOTIFY_SOCKET.
func listenAsSystemd(t *testing.T) {
	socket, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: "@kcoord-" + t.Name(), Net: "unixgram"})
	if err != nil {
		t.Skip("this system has no abstract sockets")
	}
	t.Cleanup(func() { socket.Close() })
	t.Setenv("NOTIFY_SOCKET", "@kcoord-"+t.Name())
}

// TestWatchdogOfOtherProcess checks that kcoord ignores watchdog settings that it inherited from another process.
func TestWatchdogOfOtherProcess(t *testing.T) {
	listenAsSystemd(t)
	t.Setenv("WATCHDOG_USEC", "3000000")
	if n := newSystemdNotifier(); n.watchdog != 3*time.Second {
		t.Error(n.watchdog)
	}
	t.Setenv("WATCHDOG_PID", "1")
	if n := newSystemdNotifier(); n.watchdog != 0 {
		t.Errorf("the watchdog of process 1 was used: %s", n.watchdog)
	}
}

// TestNotifyDoesNotBlock checks that kcoord continues if systemd does not read its messages.
func TestNotifyDoesNotBlock(t *testing.T) {
	listenAsSystemd(t)
	n := newSystemdNotifier()
	defer n.socket.Close()
	for {
		_ = n.socket.SetWriteDeadline(time.Now().Add(10 * time.Millisecond))
		if _, err := n.socket.Write([]byte("x")); err != nil {
			break // the socket's buffer is full
		}
	}
	_ = n.socket.SetWriteDeadline(time.Time{})
	n.watchdog = time.Millisecond
	stop := make(chan struct{})
	defer close(stop)
	go n.runWatchdog(stop, func() {})
	sent := make(chan struct{})
	go func() {
		n.ready()
		n.stopping()
		close(sent)
	}()
	select {
	case <-sent:
	case <-time.After(20 * time.Second):
		t.Fatal("a message to systemd blocks")
	}
}
