package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/config/account"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/cluster/sidecars"
	"github.com/kcoord/kcoord/internal/net/heldsocket"
	"github.com/kcoord/kcoord/internal/net/localuser"
	"github.com/kcoord/kcoord/internal/net/ssl"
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

	following atomic.Pointer[following] // nil until the broker has moved

	// Only inspect uses these fields.
	socket    localuser.Socket // the broker's latest socket on loopback
	startedAt time.Time        // when kcoord first saw that socket
	hasFile   bool             // kcoord has read the broker's file since then, and could use it
	atStart   *ssl.Stores      // see checkNextStart
}

// following describes the settings that a listener has taken from its broker. It never changes.
type following struct {
	file     config.BrokersFile // as the broker has read it at its start
	config   config.Config      // kcoord's settings with the values from that file
	listener config.Listener    // the listener in config
	inUse    ssl.Settings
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
	hadPort, difference := l.hasPort(), s.clearPort(ctx, l)
	before, now := l.finding(), l.shared.Inspect(ctx)
	now.Mistake = cmp.Or(now.Mistake, difference)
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

// clearPort makes a listener follow a broker that listens on loopback. It allows kcoord to open the broker's former port, unless
// the port would admit clients whom the broker refuses. It returns the first difference that remains.
func (s *server) clearPort(ctx context.Context, l *clientListener) error {
	p := l.shared
	socket, hasMoved := p.Moved()
	if !hasMoved {
		return nil
	}
	if socket != p.socket {
		p.socket, p.startedAt, p.hasFile = socket, time.Now(), false
		s.ownBroker.awaitStart(ctx, p.startedAt)
	} else {
		s.ownBroker.refresh(ctx, p.startedAt)
	}
	mayOpen, difference := s.follow(l)
	if mayOpen {
		p.cleared.Store(&socket)
	} else {
		p.cleared.Store(nil)
		if difference != nil { // some connections outlast the broker's restart, and others may predate the difference
			s.kafka.Disconnect(&l.Listener)
		}
	}
	return difference
}

const storeAdvice = "let the user kcoord read the store, and give it the passwords that server.properties has"

// follow applies the broker's TLS settings to a listener, and compares the other settings.
func (s *server) follow(l *clientListener) (mayOpen bool, difference error) {
	p := l.shared
	f := *cmp.Or(p.following.Load(), &following{config: s.config, listener: l.config, inUse: l.config.SSL})
	if !p.hasFile {
		file, err := s.config.ReadBrokersFile()
		if err != nil && l.TLS != nil { // the broker's settings may have changed to require client certificates
			return false, fmt.Errorf("listener %s cannot read the broker's TLS settings, so its port stays closed: %w", l.Name, err)
		} else if err == nil {
			err = f.useFile(s.config, file, slices.Index(s.clientListeners, l))
		}
		if err != nil && l.config.SSL.ChecksClients() { // kcoord's old trust store may admit clients that the broker now refuses
			return false, fmt.Errorf("listener %s cannot follow the broker's file, so its port stays closed: %w", l.Name, err)
		} else if err != nil {
			difference = fmt.Errorf("listener %s cannot follow the broker's file, so it keeps its old settings: %w", l.Name, err)
		}
	}
	answer := s.ownBroker.since(p.startedAt)
	if mayOpen, err := s.mayOpenWith(l, answer); !mayOpen {
		return false, err
	}
	b := config.OwnBroker{File: f.file, Running: answer.Running}
	mayOpen = true
	if wanted := f.config.RunningTLS(f.listener, b); l.TLS != nil && wanted != f.inUse {
		switch err := useToServe(l.TLS, wanted); {
		case err == nil:
			f.inUse = wanted
			s.log.Info().Msgf("listener %s uses the broker's new TLS settings", l.Name)
		case wanted.ChecksClients() && !hasSameTrust(wanted, f.inUse):
			mayOpen, difference = false, fmt.Errorf("listener %s cannot follow the broker's TLS settings, so its port stays closed (%w): %s", l.Name, err, storeAdvice)
		default:
			difference = fmt.Errorf("listener %s cannot follow the broker's TLS settings, so it keeps its old settings (%w): %s", l.Name, err, storeAdvice)
		}
	}
	p.following.Store(&f)
	other := b.Compare(f.listenerWith(f.inUse), true)
	if _, ok := errors.AsType[config.MoreOpenError](other); ok {
		return false, fmt.Errorf("the port of listener %s stays closed, because %w", l.Name, other)
	}
	if difference == nil && !p.hasFile {
		p.hasFile = true
		select {
		case s.followedFiles <- f.file:
		default: // another listener has just sent the same file
		}
	}
	return mayOpen, cmp.Or(difference, other, p.checkNextStart(f))
}

// mayOpenWith reports whether kcoord knows enough about the running broker to open a listener's port. The broker's file does not
// suffice, because --override and kafka-configs can demand a login or a client certificate. The error is nil while the broker may
// still be starting.
func (s *server) mayOpenWith(l *clientListener, a brokerAnswer) (bool, error) {
	const unknown = "the port of listener %s stays closed, because kcoord cannot tell whether the broker demands client certificates: %s"
	_, cannotLogIn := errors.AsType[*upstream.LoginError](s.upstream.Down())
	switch {
	case a.Static != nil:
	case l.shared.mayOpen(): // an open port must not close while the account is being repaired
	case l.IsForReplication(): // the controller may need this port to start the broker
	case !l.config.HidesTLS() && (a.isDenied || cannotLogIn): // the broker checks clients itself, and only an operator can end this wait
	case cannotLogIn:
		return false, fmt.Errorf(unknown, l.Name, "its account cannot log in to read the settings, so correct that login")
	case a.isDenied:
		return false, fmt.Errorf(unknown, l.Name, "grant DescribeConfigs on the cluster to its account, with the command that kcoord check prints")
	case time.Since(l.shared.startedAt) < settingsMaxAge:
		return false, nil
	default:
		return false, fmt.Errorf("the port of listener %s stays closed until the broker shows its settings: if the broker has started, run kcoord check", l.Name)
	}
	return true, nil
}

// listenerWith returns the listener with other TLS settings.
func (f *following) listenerWith(settings ssl.Settings) config.Listener {
	l := f.listener
	l.SSL = settings
	return l
}

// useFile takes the values of the broker's file for the listener with this index.
func (f *following) useFile(c config.Config, file config.BrokersFile, index int) error {
	f.file = file
	followed, err := c.FollowTLS(file)
	if err == nil {
		f.config, f.listener = followed, followed.Listeners[index]
	}
	return err
}

// checkNextStart fails if the stores in the broker's file are gone while the listener uses others. Like the broker, kcoord starts
// with the stores in that file.
func (p *sharedPort) checkNextStart(f following) (err error) {
	switch start := f.listener.SSL; {
	case !f.listener.Protocol.HasTLS(), start == f.inUse:
	case p.atStart == nil:
		p.atStart, err = ssl.Open(start)
	default:
		_, err = p.atStart.Use(start) // it decodes only files that have changed
	}
	if err != nil {
		return fmt.Errorf("kcoord could not start again (%w): keep that file, or name the new one in server.properties and restart the broker", err)
	}
	return nil
}

func hasSameTrust(a, b ssl.Settings) bool {
	return a.TruststoreLocation == b.TruststoreLocation && a.TruststorePassword == b.TruststorePassword && a.TruststoreCertificates == b.TruststoreCertificates
}

var errNoKeystore = errors.New("the settings name no key store")

// openToServe opens the stores of a listener.
func openToServe(settings ssl.Settings) (*ssl.Stores, error) {
	if !settings.HasKeystore() {
		return nil, errNoKeystore
	}
	return ssl.Open(settings)
}

func useToServe(stores *ssl.Stores, settings ssl.Settings) error {
	if !settings.HasKeystore() {
		return errNoKeystore
	}
	_, err := stores.Use(settings)
	return err
}

// noteFollowedFile updates the settings that kcoord shows, after its listeners have adopted the TLS settings from the broker's
// file. Only the goroutine of Run may call it.
func (s *server) noteFollowedFile(file config.BrokersFile) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if followed, err := s.current.FollowTLS(file); err == nil { // should not fail, because follow has accepted the same values
		s.current = followed.Follow(s.brokers)
	}
}
