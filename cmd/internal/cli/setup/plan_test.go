package setup

import (
	"context"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"software.sslmate.com/src/go-pkcs12"

	"github.com/kcoord/kcoord/cmd/internal/cli/guard"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/config/quorumsetup"
	"github.com/kcoord/kcoord/cmd/internal/datafolder"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/net/ssl"
	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
)

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// site is a machine below a temporary root, with kcoord's package and a running broker. It runs no programs.
type site struct {
	*testing.T
	root    string
	options Options
	ca      *ssltest.CA

	brokerGroup                  uint32 // a member can read the broker's files
	brokerUser                   string
	brokerProperties             string // more lines for systemctl show
	brokerEnvironment            string
	hasLeader                    bool
	findings                     string // the output of kcoord check
	members                      map[string]bool
	isRunning, isGuarded, isTied bool
	isBrokerStopped, isEnabled   bool
	quorum                       *quorumsetup.Running // on the other machines
	asked                        []string
	failing                      string   // commands with this text fail
	calls                        []string // the commands that change or check something
}

func newSite(t *testing.T) *site {
	root, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	s := &site{T: t, root: root, ca: ssltest.NewCA(t, "quorum"), members: map[string]bool{}, brokerGroup: uint32(max(1, os.Getgid()))}
	for to, from := range map[string]string{
		"/etc/kcoord/kcoord.yaml":                               "linux/kcoord.yaml",
		"/usr/share/kcoord/sidecar/kafka.service.d/kcoord.conf": "sidecar/kafka.service.d/kcoord.conf",
		"/usr/share/kcoord/sidecar/kcoord-guard.service":        "sidecar/kcoord-guard.service",
		"/usr/share/kcoord/sidecar/kcoord.service.d/kafka.conf": "sidecar/kcoord.service.d/kafka.conf",
	} {
		write(t, root+to, read(t, "../../../../packaging/"+from))
	}
	write(t, root+"/etc/systemd/system/broker.service", "")
	write(t, root+"/home/operator/quorum-ca.pem", read(t, s.ca.Truststore))
	s.giveCertificate("kafka1.example.com", "node.pem")
	s.options = Options{
		Nodes: []string{"kafka1.example.com", "kafka2.example.com", "kafka3.example.com"}, Unit: "broker", ClusterID: "kcoord", CA: s.ca.Truststore,
		AccountPasswordFile: write(t, root+"/home/operator/password", "ACCOUNT-SECRET\n"),
		AskPassword:         func() (string, error) { return "", errors.New("there is no terminal") },
		Properties:          write(t, root+"/etc/kafka/server.properties", strings.ReplaceAll(securedBroker, "/etc/", root+"/etc/")),
	}
	write(t, root+"/etc/kafka/broker.p12", "")
	write(t, root+"/run/other", "")
	if err := os.Chown(root+"/etc/kafka", -1, int(s.brokerGroup)); err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *site) giveCertificate(host, name string) string {
	c := s.ca.Sign(s, &x509.Certificate{Subject: pkix.Name{CommonName: host}, DNSNames: []string{host}})
	return read(s.T, write(s, s.root+"/home/operator/"+name, read(s.T, c.Keystore)))
}

func (s *site) appendTo(path, text string) { write(s, path, read(s.T, path)+text) }

func (s *site) run(_ context.Context, as *syscall.Credential, _ io.Writer, command ...string) (string, error) {
	text, last := strings.ReplaceAll(strings.Join(command, " "), s.root, ""), command[len(command)-1]
	switch {
	case command[0] == "id" && last == "outsider":
		return "4242", nil
	case command[0] == "id" && command[1] == "-u":
		return fmt.Sprint(os.Getuid() + strings.Count(last, "operator")), nil
	case command[0] == "id" && (command[1] == "-g" || last == "operator" && s.members[last]):
		return fmt.Sprint(os.Getgid()), nil
	case command[0] == "id" && s.members[last]:
		return fmt.Sprint(s.brokerGroup), nil
	case command[0] == "id":
		return "4242", nil
	case command[0] == "cat" && as != nil:
		content, err := os.ReadFile(last)
		return string(content), err
	case command[0] == "test" && slices.Contains(as.Groups, s.brokerGroup):
		return "", nil
	case command[0] == "test":
		return "", fs.ErrPermission
	case command[1] == "show" && strings.Contains(text, "Environment"):
		return s.brokerEnvironment, nil
	case command[1] == "quorum" && s.hasLeader:
		return "", nil
	case command[1] == "quorum":
		return "", errors.New("there is no leader")
	case command[1] == "show" && last == "broker":
		return "Id=broker.service\nLoadState=loaded\nUser=" + s.brokerUser + "\nMainPID=7\n" + s.brokerProperties + map[bool]string{false: "ActiveState=active\n"}[s.isBrokerStopped] +
			map[bool]string{true: "Wants=kcoord.service kcoord-guard.service"}[s.isTied], nil
	case command[1] == "show" && last == guard.Unit:
		return map[bool]string{true: "ActiveState=active"}[s.isGuarded], nil
	case command[1] == "show" && s.isEnabled && !s.isRunning && last == kcoordUnit:
		return "UnitFileState=enabled", nil
	case command[1] == "show":
		return map[bool]string{true: "ActiveState=active\nUnitFileState=enabled"}[s.isRunning && last == kcoordUnit], nil
	case command[0] == "gpasswd":
		s.members[command[2]], text = true, "gpasswd --add "+command[2]
	case command[0] == "kcoord" && (as == nil || !slices.Contains(as.Groups, s.brokerGroup)):
		s.Errorf("%s runs as %v", text, as)
	}
	s.calls = append(s.calls, text)
	switch {
	case s.failing != "" && strings.Contains(text, s.failing):
		return s.findings, errors.New("it has failed")
	case command[1] == "check":
		return s.findings, nil
	case command[1] == "storage":
		return "", datafolder.Format(s.root+"/var/lib/kcoord", datafolder.Membership{ClusterID: "kcoord", NodeID: 1, DirectoryID: datafolder.RandomUUID()})
	case command[1] == "enable" && last == kcoordUnit:
		s.isEnabled, s.isRunning = true, command[2] == "--now"
		if firstFile(s.root+"/etc/systemd/system/kcoord.service.d/kafka.conf") == "" {
			s.Error("kcoord starts without its drop-in")
		}
	case command[1] == "daemon-reload":
		s.isTied = firstFile(s.root+"/etc/systemd/system/broker.service.d/kcoord.conf") != ""
	case command[1] == "restart" && last == kcoordUnit:
		if !s.isTied {
			s.Error("the broker restarts with kcoord")
		}
	case command[1] == "restart":
		s.isGuarded = true
		if !s.isTied || !s.isRunning {
			s.Error("the guard exits, or stops the broker")
		}
	}
	return "", nil
}

func (s *site) machine() Machine {
	return Machine{root: s.root, folder: s.root + "/home/operator", names: []string{"kafka1"}, operator: "operator", program: "kcoord", run: s.run, inquire: s.inquire}
}

// init returns the printed plan, and the advice that follows its steps.
func (s *site) init() (plan, next string, _ error) {
	s.calls = nil
	p, err := Prepare(s.Context(), s.machine(), s.options)
	if err != nil {
		return "", "", err
	}
	var before, after strings.Builder
	p.Print(&before)
	if !p.IsEmpty() {
		err = p.Apply(s.Context(), &before)
	}
	p.PrintNextSteps(&after)
	if all := fmt.Sprint(&before, &after, s.calls, err); strings.Contains(all, "SECRET") {
		s.Errorf("a password is shown: %s", all)
	}
	return strings.ReplaceAll(before.String(), s.root, ""), strings.ReplaceAll(after.String(), s.root, ""), err
}

func (s *site) mustInit() (plan, next string) {
	s.Helper()
	plan, next, err := s.init()
	if err != nil {
		s.Fatal(err)
	}
	return plan, next
}

// files returns the mode and the content of everything below the root.
func (s *site) files() map[string]string {
	all := map[string]string{}
	filepath.Walk(s.root, func(path string, info fs.FileInfo, _ error) error {
		content, _ := os.ReadFile(path)
		all[strings.TrimPrefix(path, s.root)] = info.Mode().String() + " " + string(content)
		return nil
	})
	return all
}

// changesNothing runs init, and returns all that it prints.
func (s *site) changesNothing() (plan, next string, err error) {
	s.Helper()
	before := s.files()
	plan, next, err = s.init()
	if !maps.Equal(before, s.files()) || s.calls != nil {
		s.Errorf("init has changed the machine, with %q:\n%s", s.calls, plan)
	}
	return plan, next, err
}

func (s *site) load() config.Config {
	s.Helper()
	c, err := config.Load(config.Sources{YAML: s.root + "/etc/kcoord/kcoord.yaml"})
	if err != nil {
		s.Fatal(err)
	}
	return c
}

func TestPackagedSettings(t *testing.T) {
	if sum := checksum([]byte(read(t, "../../../../packaging/linux/kcoord.yaml"))); sum != packagedSettings {
		t.Errorf("the package's file has changed: set packagedSettings to %s", sum)
	}
}

func TestFirstRun(t *testing.T) {
	s := newSite(t)
	properties := read(t, s.options.Properties)
	s.findings = `{"findings":[{"level":"OK","text":"Fine."},{"level":"WARN","text":"Odd.","command":"mend it"}]}`
	plan, next := s.mustInit()
	if n := strings.Count(plan+next, "\n"); n > 20 || strings.Contains(plan, "Fine.") {
		t.Errorf("init has printed %d lines:\n%s%s", n, plan, next)
	}
	for _, want := range []string{
		"INTERNAL (kafka1.example.com:9091, PLAINTEXT)", "This waits until kcoord init has finished on kafka2.example.com, kafka3.example.com.",
		"WARN: Odd.\n  mend it\n", "  sudo systemctl restart broker.service\n  kcoord wait\n",
	} {
		if !strings.Contains(plan+next, want) {
			t.Errorf("the output lacks %q:\n%s%s", want, plan, next)
		}
	}
	want := []string{
		"gpasswd --add kcoord", "gpasswd --add operator", "kcoord check --config /etc/kcoord/kcoord.yaml -o json",
		"kcoord storage format --config /etc/kcoord/kcoord.yaml --cluster-id=kcoord --auto",
		"systemctl daemon-reload", "systemctl enable --now kcoord.service", "systemctl is-active kcoord.service", "systemctl daemon-reload",
		"systemctl restart kcoord-guard.service", "systemctl daemon-reload",
	}
	if !slices.Equal(s.calls, want) || !s.isTied || read(t, s.options.Properties) != properties {
		t.Errorf("init has run %q", s.calls)
	}
	files := s.files()
	for path, mode := range map[string]string{
		"/etc/kcoord/kcoord.yaml": "-rw-r-----", "/etc/kcoord/node.pem": "-rw-r-----", "/etc/kcoord/tokens": "-rw-r-----", "/etc/kcoord/init.json": "-rw-------",
		"/etc/systemd/system/broker.service.d": "drwxr-xr-x", "/etc/systemd/system/broker.service.d/kcoord.conf": "-rw-r--r--",
	} {
		if got, _, _ := strings.Cut(files[path], " "); got != mode {
			t.Errorf("%s has the mode %q, want %s", path, got, mode)
		}
	}
	if text := files["/etc/systemd/system/kcoord-guard.service"]; !strings.Contains(text, "broker.service") || strings.Contains(text, "kafka.service") {
		t.Errorf("the guard names another unit:\n%s", text)
	}
	if c := s.load(); c.BrokerUser != "root" || c.Account.SASL.Password != "ACCOUNT-SECRET" || c.Listeners[0].SSL.KeystorePassword != "STORE-SECRET" {
		t.Errorf("kcoord has the settings %+v", c)
	}
}

func TestLaterRunsChangeNothing(t *testing.T) {
	s := newSite(t)
	s.options.QuorumPort = 7000
	_, first := s.mustInit()
	properties := s.options.Properties
	s.options = Options{} // init remembers its flags
	os.RemoveAll(s.root + "/home/operator")
	for i, lines := range []string{tokensFile, moveFile} { // the first is empty
		want := []string{first, ""}[i]
		s.appendTo(properties, read(t, s.root+"/etc/kcoord/"+lines))
		if plan, next, err := s.changesNothing(); err != nil || next != want || !strings.Contains(plan, "Nothing needs to change.") {
			t.Errorf("after %s: %v\n%s%s", lines, err, plan, next)
		}
	}
}

// bind sets the site up as release 0.8.0 did, which has bound the broker to kcoord and has installed no guard. It returns the path of
// the broker's drop-in.
func (s *site) bind(unitFileState string) string {
	packaged := s.root + "/usr/share/kcoord/sidecar/kafka.service.d/kcoord.conf"
	current := read(s.T, packaged)
	write(s, packaged, "[Unit]\nBindsTo=kcoord.service\n")
	s.mustInit()
	write(s, packaged, current)
	s.isTied, s.isGuarded, s.brokerProperties = false, false, "BindsTo=kcoord.service\nUnitFileState="+unitFileState+"\n"
	return s.root + "/etc/systemd/system/broker.service.d/kcoord.conf"
}

func TestGuardReplacesTheOldDropIns(t *testing.T) {
	for state, want := range map[string][]string{"enabled": nil, "disabled": {"systemctl enable broker.service"}} {
		s := newSite(t)
		dropIn := s.bind(state)
		s.mustInit()
		enabled := slices.DeleteFunc(slices.Clone(s.calls), func(c string) bool { return !strings.Contains(c, "enable") })
		if strings.Contains(read(t, dropIn), "BindsTo") || !s.isGuarded || !slices.Equal(enabled, want) {
			t.Errorf("for an %s broker, init has run %q, and the drop-in is:\n%s", state, s.calls, read(t, dropIn))
		}
	}
}

// With only kcoord's drop-in replaced, nothing would start the broker again after a crash of kcoord.
func TestEditedDropInWithoutTheGuardIsRefused(t *testing.T) {
	s := newSite(t)
	dropIn := s.bind("enabled")
	s.appendTo(dropIn, "# mine\n")
	if _, _, err := s.changesNothing(); !strings.Contains(fmt.Sprint(err), "does not start kcoord-guard.service") {
		t.Errorf("got %v", err)
	}
	os.Remove(dropIn)
	s.mustInit()
	if !s.isGuarded {
		t.Errorf("after the advice, init has run %q", s.calls)
	}
}

func TestFailedCheckKeepsWorkingFiles(t *testing.T) {
	s := newSite(t)
	s.mustInit()
	s.failing = "check"
	write(t, s.options.AccountPasswordFile, "WRONG-SECRET")
	if _, _, err := s.init(); err == nil || s.load().Account.SASL.Password != "ACCOUNT-SECRET" {
		t.Errorf("the password was replaced: %v", err)
	}
	s.failing = ""
	s.mustInit()
	if s.load().Account.SASL.Password != "WRONG-SECRET" {
		t.Error("init no longer recognizes its file")
	}
}

// With expired certificates, the check fails until most nodes have new ones.
func TestRenewalOutlastsAFailedCheck(t *testing.T) {
	s := newSite(t)
	s.mustInit()
	s.failing = "check"
	renewed := s.giveCertificate("kafka1.example.com", "node.pem")
	if _, _, err := s.init(); err == nil || read(t, s.root+"/etc/kcoord/node.pem") != renewed {
		t.Errorf("the old certificate is back: %v", err)
	}
}

func TestRenewalKeepsTheAuthority(t *testing.T) {
	s := newSite(t)
	s.mustInit()
	path := s.root + "/home/operator/quorum-ca.pem"
	original := read(t, path)
	s.ca = ssltest.NewCA(t, "quorum")
	s.giveCertificate("kafka1.example.com", "node.pem")
	write(t, path, read(t, s.ca.Truststore))
	if _, _, err := s.changesNothing(); !strings.Contains(fmt.Sprint(err), "is not the authority of this quorum") {
		t.Errorf("with another authority: %v", err)
	}
	s.appendTo(path, original)
	s.mustInit()
}

func TestNewPasswordForEditedSettingsIsRefused(t *testing.T) {
	s := newSite(t)
	s.mustInit()
	s.appendTo(s.root+"/etc/kcoord/kcoord.yaml", "# mine\n")
	write(t, s.options.AccountPasswordFile, "NEW-SECRET")
	if _, _, err := s.changesNothing(); !strings.Contains(fmt.Sprint(err), "does not change its login") {
		t.Errorf("got %v", err)
	}
}

func TestRunContinuesAfterAFailure(t *testing.T) {
	for failing, mustNotRun := range map[string]string{"gpasswd": "check", "check": "format", "format": "enable", "enable": "is-active", "is-active": "nothing"} {
		s := newSite(t)
		s.failing = failing
		if _, _, err := s.init(); err == nil || strings.Contains(fmt.Sprint(s.calls), mustNotRun) || firstFile(s.root+"/etc/systemd/system/broker.service.d") != "" {
			t.Errorf("after %s has failed: %v, %q", failing, err, s.calls)
		}
		s.failing = ""
		write(t, s.options.AccountPasswordFile, "CORRECTED-SECRET")
		s.mustInit()
		if !s.isTied || !s.isRunning || s.load().Account.SASL.Password != "CORRECTED-SECRET" {
			t.Errorf("after %s has failed, the next run has only run %q", failing, s.calls)
		}
	}
}

func TestEditsStayAndCertificatesAreRenewed(t *testing.T) {
	s := newSite(t)
	s.mustInit()
	path, dropIn := s.root+"/etc/kcoord/kcoord.yaml", s.root+"/etc/systemd/system/broker.service.d/kcoord.conf"
	edited := read(t, path) + "log.level: debug\n"
	write(t, path, edited)
	s.appendTo(dropIn, "# mine\n")
	s.appendTo(s.root+"/etc/kcoord/tokens", "# mine\n")
	s.appendTo(s.options.Properties, read(t, s.root+"/etc/kcoord/move.properties"))
	plan, next, err := s.changesNothing()
	if err != nil || next != "" || strings.Count(plan, "Keeping ") != 2 {
		t.Errorf("%v\n%s%s", err, plan, next)
	}

	os.Remove(s.root + "/home/operator/node.pem")
	renewed := s.giveCertificate("kafka1.example.com", "kafka1.pem")
	s.mustInit()
	if read(t, s.root+"/etc/kcoord/node.pem") != renewed || read(t, path) != edited || len(s.calls) != 1 {
		t.Errorf("the renewal has run %q", s.calls)
	}

	write(t, path, strings.Replace(edited, ":19093", ":29093", 1))
	if _, _, err := s.changesNothing(); !strings.Contains(fmt.Sprint(err), "upstream 127.0.0.1:19093") {
		t.Errorf("lines that do not fit the settings: %v", err)
	}
}

// Otherwise kcoord would take the plaintext of the hop for the clients' protocol.
func TestChangesAfterTheMoveAreRefused(t *testing.T) {
	s := newSite(t)
	s.mustInit()
	s.appendTo(s.options.Properties, strings.Replace(read(t, s.root+"/etc/kcoord/move.properties"), "INTERNAL:PLAINTEXT", "INTERNAL:SSL", 1))
	if _, _, err := s.changesNothing(); !strings.Contains(fmt.Sprint(err), "listener.security.protocol.map in ") {
		t.Errorf("got %v", err)
	}
}

func TestRunHidesTheOperatorsVariables(t *testing.T) {
	t.Setenv("KCOORD_DATA", "elsewhere")
	_, err := run(t.Context(), nil, nil, "sh", "-c", `echo "data=$KCOORD_DATA." >&2; exit 1`)
	if !strings.HasPrefix(fmt.Sprint(err), "`sh -c ") || !strings.HasSuffix(err.Error(), "failed: data=.") {
		t.Errorf("got %v", err)
	}
}

func TestMistypedPasswordIsAskedAgain(t *testing.T) {
	s := newSite(t)
	s.failing = "check"
	s.init()
	s.failing, s.options.AccountPasswordFile = "", ""
	s.options.AskPassword = func() (string, error) { return "TYPED-SECRET", nil }
	s.mustInit()
	if got := s.load().Account.SASL.Password; got != "TYPED-SECRET" {
		t.Errorf("the password is %q", got)
	}
}

func TestObserverDoesNotWait(t *testing.T) {
	s := newSite(t)
	s.options.Nodes = []string{"a", "b", "c", "kafka1.example.com"}
	s.mustInit()
	if q := s.load().Quorum; q.AutoJoin || !strings.Contains(fmt.Sprint(s.calls), "--no-initial-controllers") {
		t.Errorf("an observer has %+v, and runs %q", q, s.calls)
	}
}

func TestRefusalsChangeNothing(t *testing.T) {
	for want, prepare := range map[string]func(*site){
		"has your own settings": func(s *site) {
			write(s, s.root+"/etc/kcoord/kcoord.yaml", "listeners: CLIENT://0.0.0.0:9193")
		},
		"has already run":             func(s *site) { write(s, filepath.Join(s.root, "var/lib/kcoord", datafolder.LogFolder, "x"), "") },
		"kcoord has already":          func(s *site) { s.isRunning = true },
		"name it with --unit":         func(s *site) { s.options.Unit = "kafka.service" },
		"no node of a running quorum": func(s *site) { s.options.Join = true },
		"and also some on which":      func(s *site) { s.options.Join, s.options.Nodes = true, s.options.Nodes[:1] },
		"with --properties":           func(s *site) { s.options.Properties += "x" },
		"install kcoord's deb":        func(s *site) { os.RemoveAll(s.root + "/usr") },
		"this folder needs node.pem":  func(s *site) { os.Remove(s.root + "/home/operator/node.pem") },
		"the subject is CN=kafka2":    func(s *site) { s.giveCertificate("kafka2.example.com", "node.pem") },
		"unknown authority":           func(s *site) { s.ca = ssltest.NewCA(s, "other"); s.giveCertificate("kafka1.example.com", "node.pem") },
		"with --ca FILE":              func(s *site) { s.options.CA = "" },
		"--ca needs a PEM file":       func(s *site) { s.options.CA = s.options.AccountPasswordFile },
		"there is no terminal":        func(s *site) { s.options.AccountPasswordFile = "" },
		"must be one line":            func(s *site) { s.appendTo(s.options.AccountPasswordFile, "SECRET\n") },
		"is not valid UTF-8":          func(s *site) { write(s, s.options.AccountPasswordFile, "SECRET\xfc") },
		"the user kcoord cannot read": func(s *site) { s.brokerGroup = 0 },
		"cannot see /home/": func(s *site) {
			s.appendTo(s.options.Properties, "ssl.keystore.location="+s.options.AccountPasswordFile)
		},
		"--quorum-port 9091 is not free":  func(s *site) { s.options.QuorumPort = 9091 },
		"remove --account-certificate":    func(s *site) { s.options.AccountCertificate = s.ca.Keystore },
		"with --account-certificate FILE": func(s *site) { s.useMutualTLS("PEM", s.ca.Truststore); s.options.AccountCertificate = "" },
		"does not trust kcoord's issuer": func(s *site) {
			s.useMutualTLS("PEM", s.ca.Truststore)
			write(s, s.root+"/etc/kafka/kcoord-client.truststore", read(s.T, s.ca.Truststore))
		},
		"the broker is not in the group":   func(s *site) { s.brokerUser = "outsider" },
		"init.json is damaged":             func(s *site) { write(s, s.root+"/etc/kcoord/init.json", "{") },
		"the variable PASSWORD is not set": func(s *site) { s.useVariable() },
	} {
		s := newSite(t)
		prepare(s)
		if _, _, err := s.changesNothing(); !usererror.Is(err) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "SECRET") {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func (s *site) useVariable() {
	s.appendTo(s.options.Properties, "config.providers=env\nconfig.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider\n"+
		"ssl.keystore.password=${env:PASSWORD}\n")
}

func TestVariablesComeFromTheBroker(t *testing.T) {
	s := newSite(t)
	s.useVariable()
	write(t, s.root+"/proc/7/environ", "HOME=/\x00PASSWORD=OTHER-SECRET\x00")
	s.mustInit()
	if got := s.load().Listeners[0].SSL.KeystorePassword; got != "OTHER-SECRET" {
		t.Errorf("the password is %q", got)
	}
}

func TestVariablesOfAStoppedBroker(t *testing.T) {
	for _, c := range []struct{ shown, file, want string }{
		{`A=1 PASSWORD=SECRET`, ``, `SECRET`},
		{`"PASSWORD=a \"SECRET\" \$\\" B=2`, ``, `a "SECRET" $\`},
		{`PASSWORD=old`, "# PASSWORD=no\n PASSWORD = a\\ SECRET \r\nB=2", `a SECRET`},
		{``, "PASSWORD='SECRET\\ #'\n", `SECRET\ #`},
		{``, "PASSWORD=\"SEC\\\nRET \\\" \\x\"\n", `SECRET " \x`},
	} {
		s := newSite(t)
		s.useVariable()
		s.isBrokerStopped = true
		s.brokerEnvironment = "Environment=" + c.shown + "\nEnvironmentFiles=" + write(t, s.root+"/etc/default/broker", c.file) + " (ignore_errors=no)\nEnvironmentFiles=/absent (ignore_errors=yes)"
		s.mustInit()
		if got := s.load().Listeners[0].SSL.KeystorePassword; got != c.want {
			t.Errorf("the password is %q, want %q", got, c.want)
		}
	}
}

func (s *site) useMutualTLS(storeType, store string) {
	s.options.AccountCertificate = s.ca.Issue(s, "kcoord").Keystore
	s.appendTo(s.options.Properties, "listener.security.protocol.map=CLIENT:SSL,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT\nssl.client.auth=required\n"+
		"ssl.truststore.type="+storeType+"\nssl.truststore.location="+write(s, s.root+"/etc/kafka/clients", read(s.T, store))+"\n")
}

func TestLoopbackListenerDoesNotTrustTheChainOfAKey(t *testing.T) {
	s := newSite(t)
	own := s.ca.Issue(t, "broker")
	content, _ := pkcs12.Modern.Encode(own.PrivateKey, own.Leaf, []*x509.Certificate{s.ca.Leaf}, "TRUST-SECRET")
	s.appendTo(s.options.Properties, "ssl.truststore.password=TRUST-SECRET\n")
	s.useMutualTLS("PKCS12", write(t, s.root+"/store", string(content)))
	s.mustInit()
	got := ssltest.Open(t, ssl.Settings{TruststoreLocation: s.root + "/etc/kafka/kcoord-client.truststore", TruststorePassword: "TRUST-SECRET"}).Trusted()
	if slices.ContainsFunc(got, s.ca.Leaf.Equal) || !slices.ContainsFunc(got, own.Leaf.Equal) {
		t.Errorf("the copy has %d certificates, want the broker's and the issuer's", len(got))
	}
}

func TestOnlyTheLoopbackListenerTrustsTheIssuer(t *testing.T) {
	for storeType, password := range map[string]string{"PEM": "", "JKS": "", "PKCS12": "TRUST-SECRET"} {
		s := newSite(t)
		store := s.ca.Truststore
		if password != "" {
			content, _ := pkcs12.Modern.EncodeTrustStore([]*x509.Certificate{s.ca.Leaf}, password)
			store = write(t, s.root+"/store", string(content))
			s.appendTo(s.options.Properties, "ssl.truststore.password="+password+"\n")
		}
		s.useMutualTLS(storeType, store)
		s.mustInit()
		lines := read(t, s.root+"/etc/kcoord/move.properties")
		s.appendTo(s.options.Properties, lines)
		if _, next, err := s.changesNothing(); err != nil || next != "" || !strings.Contains(lines, "client.ssl.truststore.location="+s.root+"/etc/kafka/kcoord-client.truststore\n") {
			t.Errorf("%s: %v\n%s", storeType, err, next)
		}

		l := s.load().Listeners[0]
		if _, err := ssl.OpenIssuer(l.Upstream.Issuer, l.Upstream.IssuedValidity); err != nil {
			t.Fatal(err)
		}
		issuer, loopback := ssltest.Open(t, l.Upstream.Issuer).Certificate(), s.root+"/etc/kafka/kcoord-client.truststore"
		for path, want := range map[string][]*x509.Certificate{l.SSL.TruststoreLocation: {s.ca.Leaf}, loopback: {s.ca.Leaf, issuer}} {
			got := ssltest.Open(t, ssl.Settings{TruststoreLocation: path, TruststorePassword: password}).Trusted()
			if !slices.EqualFunc(got, want, (*x509.Certificate).Equal) {
				t.Errorf("%s: %s has %d certificates, want %d", storeType, path, len(got), len(want))
			}
		}
		if isPEM := strings.HasPrefix(read(t, loopback), "-----"); isPEM != (storeType == "PEM") || !strings.HasPrefix(s.files()["/etc/kcoord/issuer.pem"], "-rw------- ") {
			t.Errorf("%s: the store has another type, or the operators can read the issuer", storeType)
		}
	}
}
