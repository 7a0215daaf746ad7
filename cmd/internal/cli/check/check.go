// Package check finds what would keep kcoord from working in front of a broker, and explains it in plain words. It changes
// nothing at the broker. On the disk it writes only a temporary file.
//
// An unfinished roll-out is no problem while only the brokers coordinate, so its findings are OK, and name the next step. The same
// findings are failures once kcoord coordinates.
package check

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/cmd/internal/config"
)

// Level is the severity of a finding.
type Level string

// Levels.
const (
	OK   Level = "OK"
	Warn Level = "WARN" // kcoord works, but perhaps not as expected
	Fail Level = "FAIL"
)

// Finding is the result of one check.
type Finding struct {
	Level   Level  `yaml:"level"`
	Text    string `yaml:"text"`
	Command string `yaml:"command"` // the shell commands that fix the problem, one on each line, or empty
	// Settings contains the lines of configuration that fix the problem, or is empty. A comment among the lines names each file
	// that they belong in. Each line ends with a newline.
	Settings string `yaml:"settings"`

	cause string // the text of an error that the running kcoord may report too; see Merge
}

// Merge appends the problems that the running kcoord reports, except those that a check has found too.
func Merge(found, reported []Finding) []Finding {
	return append(found, slices.DeleteFunc(reported, func(r Finding) bool {
		return slices.ContainsFunc(found, func(f Finding) bool { return f.cause != "" && strings.Contains(r.Text, f.cause) })
	})...)
}

func isFailure(f Finding) bool { return f.Level == Fail }

// checker collects findings.
type checker struct {
	config  config.Config
	cluster string // the id of the cluster that the data folder belongs to, or empty
	found   []Finding
	started time.Time

	certificates []*x509.Certificate // those whose dates have been checked
	// followsBroker is true once the listeners in config have the settings of the running broker.
	followsBroker bool
	// openAddress is the address for Kafka's tools if kcoord's port for clients may be closed, and otherwise empty.
	openAddress string

	isRunning bool // a kcoord responds on a planned listener
	askKcoord AskKcoord
	// unmoved names the listeners whose port kcoord is to take over, but whose upstream address the broker does not use yet.
	unmoved []string

	groupsOwner, txnsOwner owner
	obstacles              []string // see addObstacle

	account       upstream.Account
	conn          *upstream.Conn // logged in with kcoord's account
	client        *kgo.Client
	admin         *kadm.Client // wraps client
	node          int32        // the broker whose settings are checked
	principal     string       // the principal of kcoord's account; empty if it is unknown
	hasAuthorizer bool
	// mayAllowEveryone is false if the broker's settings rule out allow.everyone.if.no.acl.found=true.
	mayAllowEveryone bool

	fronts         []front // the sidecar's listeners; a listener is left out if the login at its upstream has failed
	isUnadvertised bool    // the only broker does not advertise this sidecar
	// mayBypassVerification is true unless the brokers' verification of transactions is known to reach a sidecar.
	mayBypassVerification bool
}

// add adds a finding, unless an identical one exists. Listeners with the same settings cause identical findings.
func (c *checker) add(l Level, format string, args ...any) {
	c.addFinding(Finding{Level: l, Text: fmt.Sprintf(format, args...)})
}

// addShared adds the failure of a check that the running kcoord repeats. The format has one verb, for the error.
func (c *checker) addShared(format string, err error) {
	c.addFinding(Finding{Level: Fail, Text: fmt.Sprintf(format, err), cause: err.Error()})
}

func (c *checker) addFinding(f Finding) {
	if !slices.Contains(c.found, f) {
		c.found = append(c.found, f)
	}
}

// addCommands adds commands to the latest finding.
func (c *checker) addCommands(commands ...string) {
	c.found[len(c.found)-1].Command = strings.Join(commands, "\n")
}

// All runs all checks for the planned settings. It returns the findings in the order in which failures should be fixed. The
// argument cluster is the cluster that the data folder belongs to, or empty. The argument status comes from the kcoord that runs
// with these settings, and is nil if it has not answered.
func All(ctx context.Context, planned config.Config, cluster string, status *adminpb.DescribeStatusResponse, ask AskKcoord) []Finding {
	c := &checker{config: planned, cluster: cluster, started: time.Now(), askKcoord: ask}
	for _, l := range planned.Listeners {
		c.port(ctx, l)
	}
	c.groupsOwner, c.txnsOwner = owners(planned, status, c.isRunning)
	for _, warning := range planned.Warnings {
		c.add(Warn, "Check kcoord's settings: %s.", warning)
	}
	c.adminAPI()
	c.folder()
	c.run(ctx, c.keystores)
	isConnected := c.connect(ctx)
	if isConnected && planned.TakesPort {
		c.run(ctx, c.takenPorts)
	}
	c.run(ctx, c.listenersTLS)
	if !isConnected {
		return c.found
	}
	defer c.conn.Close()
	defer c.admin.Close()
	if !c.versions() {
		return c.found
	}
	for _, l := range c.config.Listeners {
		c.listener(ctx, l)
	}
	if planned.GatewayListen.Empty() {
		c.sidecars(ctx)
	}
	c.run(ctx, c.otherVersions, c.nodeID, c.clusterFeatures, c.settings, c.limits, c.rights, c.polls, c.offsetsCleanup, c.groups,
		c.authorizer, c.hostACLs, c.metrics, c.accessVersions, c.clock)
	return c.found
}

func (c *checker) run(ctx context.Context, checks ...func(context.Context)) {
	for _, check := range checks {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		check(ctx)
		cancel()
	}
}

// timeout limits each check.
const timeout = 10 * time.Second

// ShortError returns the text of an error, without the details that the client library adds.
func ShortError(err error) string {
	if login, ok := errors.AsType[*upstream.LoginError](err); ok {
		return login.Error()
	}
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return op.Err.Error()
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return "no response in time"
	}
	if ke := (*kerr.Error)(nil); errors.As(err, &ke) {
		return ke.Message
	}
	return err.Error()
}
