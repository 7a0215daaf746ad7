package server

import (
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"github.com/kcoord/kcoord/cmd/internal/cli/guard"
)

// systemdNotifier reports the state of the process to systemd (see sd_notify(3)). It does nothing if systemd did not
// start the process. Lost messages are ignored.
type systemdNotifier struct {
	socket   *net.UnixConn // nil without systemd
	watchdog time.Duration // systemd restarts the process if it gets no message for this time; 0 if disabled
	mu       sync.Mutex    // held while a message is sent, because a deadline applies to the whole socket

	isIsolated atomic.Bool
}

// newSystemdNotifier reads the variables that systemd sets in the environment.
func newSystemdNotifier() *systemdNotifier {
	n := &systemdNotifier{}
	path := os.Getenv("NOTIFY_SOCKET")
	if path == "" {
		return n
	}
	if path[0] == '@' { // a socket in the abstract namespace
		path = "\x00" + path[1:]
	}
	if socket, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: path, Net: "unixgram"}); err == nil {
		n.socket = socket
	}
	n.watchdog, _ = daemon.SdWatchdogEnabled(false) // invalid variables turn the watchdog off
	return n
}

// sendTimeout limits the time for a message, because kcoord handles no signals while it sends one.
const sendTimeout = time.Second

// send does not use daemon.SdNotify, which waits without a limit while systemd's queue is full.
func (n *systemdNotifier) send(state string) {
	if n.socket != nil {
		n.mu.Lock()
		defer n.mu.Unlock()
		_ = n.socket.SetWriteDeadline(time.Now().Add(sendTimeout))
		_, _ = n.socket.Write([]byte(state))
	}
}

func (n *systemdNotifier) ready() { n.send(daemon.SdNotifyReady + "\n" + n.status()) }

// setIsolated reports whether this sidecar is cut off from its quorum.
func (n *systemdNotifier) setIsolated(isIsolated bool) {
	n.isIsolated.Store(isIsolated)
	n.send(n.status())
}

// status returns the line that systemctl shows, and that kcoord guard reads.
func (n *systemdNotifier) status() string {
	if n.isIsolated.Load() {
		return "STATUS=" + guard.CutOffStatus
	}
	return "STATUS=Serving"
}

func (n *systemdNotifier) stopping() {
	n.send(daemon.SdNotifyStopping + "\nSTATUS=Completing pending requests")
}

// reloading reports that a reload begins. The message contains the current time, because systemd requires it for
// services with Type=notify-reload.
func (n *systemdNotifier) reloading() {
	n.send(daemon.SdNotifyReloading + "\n" + daemon.SdNotifyMonotonicUsec())
}

// runWatchdog regularly reports to systemd that the process is alive, until stop is closed. It calls awaitShards before each
// report, so the reports stop if that function hangs.
func (n *systemdNotifier) runWatchdog(stop <-chan struct{}, awaitShards func()) {
	if n.socket == nil || n.watchdog <= 0 {
		return
	}
	tick := time.NewTicker(n.watchdog / 3)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			awaitShards()
			n.send(daemon.SdNotifyWatchdog)
		case <-stop:
			return
		}
	}
}
