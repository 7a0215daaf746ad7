package server

import (
	"fmt"
	"net"
	"os"
	"strconv"
	"sync"
	"time"
)

// systemdNotifier reports the state of the process to systemd (see sd_notify(3)). It does nothing if systemd did not
// start the process. Lost messages are ignored.
type systemdNotifier struct {
	socket   *net.UnixConn // nil without systemd
	watchdog time.Duration // systemd restarts the process if it gets no message for this time; 0 if disabled
	mu       sync.Mutex    // held while a message is sent, because a deadline applies to the whole socket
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
	pid, err := strconv.Atoi(os.Getenv("WATCHDOG_PID"))
	if us, usErr := strconv.ParseInt(os.Getenv("WATCHDOG_USEC"), 10, 64); usErr == nil && (err != nil || pid == os.Getpid()) {
		n.watchdog = time.Duration(us) * time.Microsecond
	}
	return n
}

// sendTimeout limits the time for a message, because kcoord handles no signals while it sends one.
const sendTimeout = time.Second

func (n *systemdNotifier) send(state string) {
	if n.socket != nil {
		n.mu.Lock()
		defer n.mu.Unlock()
		_ = n.socket.SetWriteDeadline(time.Now().Add(sendTimeout))
		_, _ = n.socket.Write([]byte(state))
	}
}

func (n *systemdNotifier) ready()    { n.send("READY=1\nSTATUS=Serving") }
func (n *systemdNotifier) stopping() { n.send("STOPPING=1\nSTATUS=Completing pending requests") }

// reloading reports that a reload begins. The message contains the current time, because systemd requires it for
// services with Type=notify-reload.
func (n *systemdNotifier) reloading() {
	n.send(fmt.Sprintf("RELOADING=1\nMONOTONIC_USEC=%d", monotonicMicros()))
}

// runWatchdog regularly reports to systemd that the process is alive, as long as isAlive returns true. It returns when
// stop is closed.
func (n *systemdNotifier) runWatchdog(stop <-chan struct{}, isAlive func() bool) {
	if n.socket == nil || n.watchdog <= 0 {
		return
	}
	tick := time.NewTicker(n.watchdog / 3)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			if isAlive() {
				n.send("WATCHDOG=1")
			}
		case <-stop:
			return
		}
	}
}
