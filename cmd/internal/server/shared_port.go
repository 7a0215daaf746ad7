package server

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/config/account"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/cluster/sidecars"
	"github.com/kcoord/kcoord/internal/net/heldsocket"
	"github.com/kcoord/kcoord/internal/net/localuser"
	"github.com/kcoord/kcoord/internal/wait"
)

// inspectInterval is how often a sidecar checks and reports the state of a port that it shares with its broker. Package kafka
// takes and releases the port.
const inspectInterval = 500 * time.Millisecond

// sharedPort is the port of a listener if the setting sidecar.takes.port is on.
type sharedPort struct {
	*account.SharedPort
	latest atomic.Pointer[account.Finding] // nil until the first inspection

	// cleared is the broker's socket on loopback. It is set once clearPort has found that kcoord may open the broker's former
	// port to clients. A restarted broker has a new socket, which needs a new check.
	cleared atomic.Pointer[localuser.Socket]

	// isUnmoved is true if the broker had the port when it last ran. Unlike Finding.BrokerHasPort, it lasts while the broker is down.
	isUnmoved atomic.Bool

	// Only inspect uses these fields.
	followed     localuser.Socket // the broker's socket at the time when kcoord last applied the broker's TLS settings
	limitMistake error            // a wrong connection limit in the broker's file; it lasts until the broker restarts and rereads the file
}

func (p *sharedPort) mayOpen() bool {
	socket, hasMoved := p.Moved()
	cleared := p.cleared.Load()
	return hasMoved && cleared != nil && *cleared == socket
}

// sharePort is used instead of openPort for a listener that takes over the broker's port. It prepares the socket but does not
// listen yet, so the broker can keep the port for now.
func (l *clientListener) sharePort() error {
	addr, err := net.ResolveTCPAddr("tcp", l.config.Listen)
	if err != nil {
		return usererror.Errorf("cannot listen on %s: %w: correct the setting listeners", l.config.Listen, err)
	}
	if addr.IP == nil {
		addr.IP = net.IPv4zero
	}
	port, err := account.OpenSharedPort(l.config)
	if err != nil {
		return err
	}
	l.socket, l.shared = heldsocket.NewRefusing(addr), &sharedPort{SharedPort: port}
	l.MayTakePort = l.shared.mayOpen
	l.shared.isUnmoved.Store(port.BrokerHasPort())
	return nil
}

// hasPort reports whether kcoord holds the listener's port, so that no other process can listen on it.
func (l *clientListener) hasPort() bool { return l.shared == nil || l.socket.IsAccepting() }

func (s *server) hasPorts() bool {
	return !slices.ContainsFunc(s.activeListeners(), func(l *clientListener) bool { return !l.hasPort() })
}

// finding returns the result of the latest inspection of a shared port. It returns the zero value for a port that is not shared.
func (l *clientListener) finding() account.Finding {
	if l.shared == nil || l.shared.latest.Load() == nil {
		return account.Finding{}
	}
	return *l.shared.latest.Load()
}

// portsAtBroker returns the addresses of the active listeners whose port the broker currently occupies.
func (s *server) portsAtBroker() (addresses []string) {
	for _, l := range s.activeListeners() {
		if l.finding().BrokerHasPort {
			addresses = append(addresses, l.address())
		}
	}
	return addresses
}

// portMistake returns the first configuration mistake that an inspection of the shared ports has found, or nil.
func (s *server) portMistake() error {
	for _, l := range s.clientListeners {
		if err := l.finding().Mistake; err != nil {
			return err
		}
	}
	return nil
}

// sharedPorts returns the state of the shared ports, or nil without the setting sidecar.takes.port.
func (s *server) sharedPorts() *sidecars.SharedPorts {
	if !s.config.TakesPort {
		return nil
	}
	shared := &sidecars.SharedPorts{AreTaken: s.hasPorts()}
	for _, l := range s.activeListeners() {
		shared.Upstreams = append(shared.Upstreams, l.config.Upstream.Servers...)
	}
	return shared
}

// watchSharedPorts inspects the shared ports until the shutdown.
func (s *server) watchSharedPorts() {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	for _, l := range s.clientListeners {
		if l.shared != nil {
			running.Go(func() {
				for pause := time.Duration(0); wait.Sleep(ctx, pause) == nil; pause = inspectInterval {
					s.inspect(ctx, l)
				}
			})
		}
	}
	s.onClose(func(context.Context) error { cancel(); running.Wait(); return nil })
}

// inspect checks where the broker of a shared port listens, and stores the result. It logs only changes.
func (s *server) inspect(ctx context.Context, l *clientListener) {
	hadPort, fileMistake := l.hasPort(), s.clearPort(l)
	before, now := l.finding(), l.shared.Inspect(ctx)
	now.Mistake = cmp.Or(now.Mistake, fileMistake)
	if hadPort || l.hasPort() { // kcoord itself holds the port; Inspect mistakes kcoord's socket for the broker's if both run as the same user
		now.BrokerHasPort = false
	}
	if now.HasMoved || now.BrokerHasPort {
		l.shared.isUnmoved.Store(now.BrokerHasPort)
	}
	l.shared.latest.Store(&now)
	if now.Mistake != nil && fmt.Sprint(now.Mistake) != fmt.Sprint(before.Mistake) {
		s.log.Error().Msg(now.Mistake.Error())
	} else if now.BrokerHasPort && !before.BrokerHasPort {
		s.log.Info().Msgf("the broker still has the port %s; kcoord takes it when the broker listens on %s", l.address(), l.config.Upstream.Servers[0])
	}
}

// clearPort checks the settings of a broker that has started on loopback, and then allows kcoord to open the broker's former
// port. It returns an error if it finds a mistake in the configuration.
func (s *server) clearPort(l *clientListener) error {
	p := l.shared
	socket, hasMoved := p.Moved()
	if !hasMoved {
		return nil
	} else if socket == p.followed {
		return p.limitMistake
	}
	file, err := s.config.ReadBrokersFile()
	if err != nil && l.TLS != nil { // keep the port closed, because the broker's settings may have changed to require client certificates
		p.cleared.Store(nil)
		return fmt.Errorf("listener %s cannot read the broker's TLS settings, so its port stays closed: %w", l.Name, err)
	} else if err == nil {
		err = s.followTLS(l, file)
	}
	switch stricter := l.config.CheckClientAuth(l.Name, file.Values); {
	case stricter != nil && !l.config.Upstream.Protocol.HasTLS():
		p.cleared.Store(nil)
		return fmt.Errorf("%w, so the port stays closed: remove that setting, or set up mutual TLS in kcoord and restart it", stricter)
	case err != nil && l.config.SSL.ChecksClients(): // keep the port closed: kcoord's old trust store may admit clients that the broker now refuses
		return fmt.Errorf("listener %s cannot follow the broker's file, so its port stays closed: %w", l.Name, err)
	case err != nil:
		p.cleared.Store(&socket)
		return fmt.Errorf("listener %s cannot follow the broker's file, so it keeps its old settings: %w", l.Name, err)
	}
	p.cleared.Store(&socket)
	p.followed, p.limitMistake = socket, l.config.CheckLoopbackLimit(file.Values)
	select {
	case s.followedFiles <- file:
	default: // another listener has just sent the same file
	}
	return p.limitMistake
}

// followTLS makes a listener use the TLS settings from the broker's properties file, which the broker has read at its start.
func (s *server) followTLS(l *clientListener, file config.BrokersFile) error {
	followed, err := s.config.FollowTLS(file)
	if err != nil || l.TLS == nil {
		return err
	}
	isChanged, err := l.TLS.Use(followed.Listeners[slices.Index(s.clientListeners, l)].SSL)
	if isChanged {
		s.log.Info().Msgf("listener %s uses the broker's new TLS settings", l.Name)
	}
	return err
}

// noteFollowedFile updates the settings that kcoord shows, after its listeners have adopted the TLS settings from the broker's
// file. Only the goroutine of Run may call it.
func (s *server) noteFollowedFile(file config.BrokersFile) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if followed, err := s.current.FollowTLS(file); err == nil { // should not fail, because followTLS has accepted the same values
		s.current = followed.Follow(s.brokers)
	}
}
