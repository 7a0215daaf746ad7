package setup

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/kcoord/kcoord/cmd/internal/cli/guard"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/datafolder"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/net/ssl"
	"github.com/kcoord/kcoord/internal/text/textfile"
)

// Options are the choices that the operator passes to `kcoord init`.
type Options struct {
	Nodes      []string
	Join       bool // the machine must join a running quorum; it is an error if none answers
	Properties string
	Unit       string
	CA         string
	QuorumPort int // 0: init chooses it
	ClusterID  string

	Account             string
	AccountPasswordFile string
	AccountCertificate  string
	AskPassword         func() (string, error)
}

// Plan has the steps that a machine still needs.
type Plan struct {
	machine Machine
	options Options
	paths   paths
	record  record

	kcoord, brokerUser *syscall.Credential
	service, brokers   unit // the systemd units of kcoord and of the broker

	broker       *broker
	isFormatted  bool
	hasMoved     bool
	node         node
	certificates ssl.Settings // the node's files, before they are installed

	steps    []step
	changed  []string // the files that the steps write
	replaced []file   // the replaced files with their old content, for restoring them if kcoord check fails
	kept     []string // the files that differ from init's, because a person has edited them
	err      error    // the error of the first file that could not be read
}

type step struct {
	text string // describes the step in the printed plan
	run  func(ctx context.Context, out io.Writer) error
}

// Prepare returns the plan for a machine. It changes nothing.
func Prepare(ctx context.Context, m Machine, o Options) (p *Plan, err error) {
	p = &Plan{machine: m, options: o, paths: pathsBelow(m.root)}
	for _, stage := range []func(context.Context) error{p.readMachine, p.readBroker, p.planGroups, p.planFiles, p.planService} {
		if err := cmp.Or(stage(ctx), p.err); err != nil {
			return nil, err
		}
	}
	return p, nil
}

// IsEmpty reports whether the machine is already set up.
func (p *Plan) IsEmpty() bool { return p.steps == nil }

// Apply runs the steps, and stops at the first that fails. The output of kcoord's commands goes to out.
func (p *Plan) Apply(ctx context.Context, out io.Writer) error {
	if err := p.record.write(p.paths); err != nil { // save the record first, so that the next run recognizes the files of an interrupted run
		return err
	}
	for _, s := range p.steps {
		if err := s.run(ctx, out); ctx.Err() != nil {
			return fmt.Errorf("%w: to continue, run kcoord init again", context.Cause(ctx))
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (p *Plan) readMachine(ctx context.Context) (err error) {
	if firstFile(p.paths.dropIns) == "" || firstFile(p.paths.etc) == "" {
		return refuse(manual+"start/install.md#packages", "kcoord init needs %s and %s: install kcoord's deb or rpm", p.paths.dropIns, p.paths.etc)
	}
	if p.record, err = readRecord(p.paths); err != nil {
		return err
	}
	if err := p.rememberFlags(); err != nil {
		return err
	}
	if p.service, err = p.machine.unit(ctx, kcoordUnit); err != nil {
		return err
	}
	membership, err := datafolder.ReadMembership(p.paths.data)
	if err != nil {
		return err
	}
	p.isFormatted = membership != nil
	if err := p.checkEarlierSetUp(ctx); err != nil {
		return err
	}
	if p.brokers, err = p.machine.brokerUnit(ctx, p.options.Unit); err != nil {
		return err
	}
	if p.kcoord, err = p.machine.user(ctx, "kcoord"); err != nil {
		return err
	}
	p.brokerUser, err = p.machine.user(ctx, cmp.Or(p.brokers["User"], "root"))
	return err
}

// rememberFlags completes the options with those of the latest run and with the defaults. It records the result for the next run.
func (p *Plan) rememberFlags() (err error) {
	o, r := &p.options, &p.record
	if len(o.Nodes) > 0 {
		r.Nodes, r.Join = o.Nodes, o.Join
	}
	if len(r.Nodes) == 0 {
		return usererror.Errorf("name the machines of the brokers with --nodes, for example --nodes kafka1,kafka2,kafka3")
	}
	r.Properties, err = filepath.Abs(cmp.Or(o.Properties, r.Properties, "/etc/kafka/server.properties"))
	r.Unit, r.ClusterID, r.QuorumPort = cmp.Or(o.Unit, r.Unit, packagedUnit), cmp.Or(o.ClusterID, r.ClusterID, "kcoord"), cmp.Or(o.QuorumPort, r.QuorumPort)
	o.Nodes, o.Join, o.Properties, o.Unit, o.ClusterID = r.Nodes, o.Join || r.Join, r.Properties, r.Unit, r.ClusterID
	return err
}

// checkEarlierSetUp refuses a machine on which kcoord was set up without init.
func (p *Plan) checkEarlierSetUp(ctx context.Context) error {
	path := p.paths.own(settingsFile)
	text, err := readIfExists(path)
	if err != nil || p.record.Checksums[path] != nil {
		return err
	}
	if text != nil && checksum(text) != packagedSettings {
		return refuse(ownPortPage, "%s has your own settings, so kcoord init changes nothing: follow the manual's steps to take the broker's port", path)
	}
	watch, err := p.machine.unit(ctx, "kcoord-watch.service")
	if err == nil && (p.isFormatted || datafolder.IsUsed(p.paths.data) || p.service.isActive() || watch.isActive()) {
		return refuse(growPage, "kcoord has already run with the data in %s, so kcoord init changes nothing: follow the manual's steps to form a quorum", p.paths.data)
	}
	return err
}

func (p *Plan) readBroker(context.Context) error {
	path := p.options.Properties
	if firstFile(path) == "" {
		return usererror.Errorf("%s does not exist: name the broker's file with --properties", path)
	}
	file, err := config.OpenProperties(path, p.machine.environment(p.brokers))
	if err != nil {
		return usererror.Mark(err)
	}
	p.hasMoved = undoMove(file, p.record.Lines)
	if p.broker, err = readBroker(file, p.machine.names[0]); err != nil {
		return err
	}
	joins := p.options.Join || (p.isFormatted && p.record.Joined != nil)
	p.node, err = newNode(p.broker, list(strings.Join(p.options.Nodes, ",")), slices.Clone(p.machine.names), p.record.QuorumPort, joins)
	p.node.brokerUser = nameOrID(cmp.Or(p.brokers["User"], "root"), p.brokerUser.Uid)
	return err
}

// planGroups lets kcoord read the broker's files, and lets the operator use kcoord's commands.
func (p *Plan) planGroups(ctx context.Context) error {
	needed := append([]string{p.broker.file.Name}, p.broker.file.ProviderFiles()...)
	for _, l := range p.broker.clients {
		needed = append(needed, l.tlsValue("ssl.keystore.location").text, l.tlsValue(truststoreKey).text)
	}
	for _, path := range slices.DeleteFunc(needed, func(path string) bool { return path == "" }) {
		groups, err := p.machine.groupsToRead(ctx, *p.kcoord, path)
		if err != nil {
			return err
		}
		for _, id := range groups {
			group, err := user.LookupGroupId(strconv.Itoa(int(id)))
			if err != nil {
				return usererror.Errorf("the user kcoord cannot read %s: add it to the group %d, which is not in /etc/group", path, id)
			}
			// Add the user kcoord to a file's group only if the broker's user is in that group, or is root. The broker's user may
			// be able to edit the broker's settings, and so to name any file there. Without this check, it could make init add
			// kcoord to any file's group.
			if p.brokerUser.Uid != 0 && id != p.brokerUser.Gid && !slices.Contains(p.brokerUser.Groups, id) {
				return usererror.Errorf("the user kcoord cannot read %s, and the broker is not in the group %s: give the file the broker's group, or add kcoord to that group yourself", path, group.Name)
			}
			p.kcoord.Groups = append(p.kcoord.Groups, id)
			p.join("kcoord", group.Name, "read "+path)
		}
	}
	if p.machine.operator == "" {
		return nil
	}
	operator, err := p.machine.user(ctx, p.machine.operator)
	if err == nil && operator.Uid != 0 && !slices.Contains(operator.Groups, p.kcoord.Gid) {
		p.join(p.machine.operator, "kcoord", "use kcoord's commands and read "+p.paths.etc)
	}
	return err
}

func (p *Plan) join(user, group, purpose string) {
	p.steps = append(p.steps, step{fmt.Sprintf("Add the user %s to the group %s, to %s.", user, group, purpose), func(ctx context.Context, _ io.Writer) error {
		_, err := p.machine.run(ctx, nil, nil, "gpasswd", "--add", user, group)
		return err
	}})
}

func (p *Plan) planFiles(ctx context.Context) (err error) {
	if err := p.planCertificates(); err != nil {
		return err
	}
	if err := p.findQuorum(ctx); err != nil {
		return err
	}
	var issuer string
	if p.broker.hasMutualTLS() {
		if issuer, err = p.planIssuer(); err != nil {
			return err
		}
	}
	// Once the broker listens on loopback behind kcoord, server.properties no longer shows how clients connect. For example, the
	// listeners in it may have lost their TLS. So if those listeners have changed since the move, init cannot derive kcoord's
	// settings again, and refuses.
	lines := p.broker.lines(issuer)
	if p.hasMoved && !slices.Equal(lines, p.record.Lines) {
		return refuse(ownPortPage, "the listeners in %s have changed since the broker's move: edit kcoord's settings by hand, and copy a new certificate to %s",
			p.broker.file.Name, p.paths.own(nodeFile))
	}
	p.record.Lines = lines
	path := p.paths.own(settingsFile)
	existing, loadErr := config.Load(config.Sources{YAML: path})
	if p.broker.account().mechanism != "" {
		p.node.account = cmp.Or(p.options.Account, existing.Account.SASL.Username, "kcoord")
		if p.node.password, err = p.password(existing.Account.SASL.Password); err != nil {
			return err
		}
	}
	p.install(p.ownFile(settingsFile, settings(p.broker, p.node, p.paths)))
	if slices.Contains(p.kept, path) {
		if loadErr != nil {
			return usererror.Mark(loadErr)
		}
		if err := checkFit(existing, p.broker); err != nil {
			return refuse(ownPortPage, "%s was edited, and %w: correct that file and the broker's by hand", path, err)
		}
		if login := existing.Account.SASL; p.node.password != "" && (login.Username != p.node.account || login.Password != p.node.password) {
			return refuse(passwordPage, "%s was edited, so kcoord init does not change its login: set upstream.sasl.username and upstream.sasl.password there", path)
		}
	}
	if firstFile(p.paths.own(tokensFile)) == "" {
		p.install(p.ownFile(tokensFile, ""))
	}
	// The operator appends moveFile or backFile to server.properties. Both begin with a line break, in case server.properties
	// does not end with one.
	p.install(p.ownFile(moveFile, "\n# kcoord has the ports for clients. These lines override those above.\n"+moveText(p.record.Lines)))
	p.install(p.ownFile(backFile, "\n# The broker has its ports again. These lines override those above.\n"+backText(p.record.Lines)))
	return nil
}

// checkFit fails if kcoord's settings do not match the broker's planned listeners on loopback. Moving the broker there would cut
// off its clients.
func checkFit(c config.Config, b *broker) error {
	for _, l := range b.clients {
		fits := func(own config.Listener) bool {
			return own.Name == l.name && own.Protocol == l.protocol && own.Upstream.Protocol == l.hop() && slices.Equal(own.Upstream.Servers, []string{l.loopback.String()})
		}
		if !c.TakesPort || !slices.ContainsFunc(c.Listeners, fits) {
			return fmt.Errorf("does not take the port of the %s listener %s with the %s upstream %s", l.protocol, l.name, l.hop(), l.loopback)
		}
	}
	return nil
}

// password returns the password from the operator's file, or else the installed password. If there is neither, it asks for one.
func (p *Plan) password(installed string) (password string, err error) {
	where := p.options.AccountPasswordFile
	switch {
	case where != "":
		password, err = textfile.Read(where)
	case installed != "" && p.isFormatted: // before the data folder is formatted, the installed password may be one that `kcoord check` has rejected
		return installed, nil
	default:
		where = "your answer"
		password, err = p.options.AskPassword()
	}
	switch password = strings.TrimSpace(password); { // kcoord's settings have no spaces around their values
	case err != nil && installed != "" && p.isFormatted:
		return "", usererror.Errorf("cannot read the account's password: %w: to keep the installed one, leave out --account-password-file", err)
	case err != nil:
		return "", usererror.Errorf("cannot read the account's password: %w", err)
	case password == "" || strings.Contains(password, "\n"):
		return "", usererror.Errorf("%s must be one line with only the account's password", where)
	case strings.ContainsAny(password, textfile.Invalid+"\x00"):
		return "", usererror.Errorf("%s is not valid UTF-8: save the password in this encoding", where)
	}
	return password, nil
}

func (p *Plan) ownFile(name, content string) file {
	return file{p.paths.own(name), []byte(content), -1, int(p.kcoord.Gid), 0o640}
}

// copy installs one of the operator's files in /etc/kcoord.
func (p *Plan) copy(source, name string) {
	content, err := readIfExists(source)
	p.err = cmp.Or(p.err, err)
	p.install(p.ownFile(name, string(content)))
}

// install adds the step that writes a file, unless the file is up to date or a person has edited it.
func (p *Plan) install(f file) {
	old, err := readIfExists(f.path)
	p.err = cmp.Or(p.err, err)
	verb := "Write"
	switch sum := checksum(old); {
	case old == nil:
	case bytes.Equal(old, f.content):
		p.record.add(f)
		return
	case sum == packagedSettings || slices.Contains(p.record.Checksums[f.path], sum):
		verb = "Replace"
		p.replaced = append(p.replaced, file{f.path, old, f.uid, f.gid, f.mode})
	default:
		p.kept = append(p.kept, f.path)
		return
	}
	p.record.add(f)
	p.changed = append(p.changed, f.path)
	p.steps = append(p.steps, step{verb + " " + f.path + ".", func(context.Context, io.Writer) error {
		if folder := filepath.Dir(f.path); firstFile(folder) == "" { // create the folder of a systemd drop-in; chmod it, because the umask may hide it from other users
			if err := cmp.Or(os.Mkdir(folder, 0o755), os.Chmod(folder, 0o755)); err != nil {
				return err
			}
		}
		return f.write()
	}})
}

// planService starts kcoord and the guard of its broker.
func (p *Plan) planService(ctx context.Context) error {
	kcoord := []string{p.machine.program, "check", "--config", p.paths.own(settingsFile)}
	if !p.awaitsMove() && (p.steps != nil || !p.isFormatted || !p.service.isActive()) { // kcoord check needs a running broker
		p.command("Check the settings, the account and the brokers.", p.kcoord, "correct what has failed (`kcoord rights` prints the commands for all rights)", kcoord)
		if p.isFormatted && p.replaced != nil {
			p.steps[len(p.steps)-1].restoreOnFailure(p.replaced)
		}
	}
	if !p.isFormatted {
		text, voters := "Format "+p.paths.data+".", "--auto"
		if p.node.joined != nil || !p.node.isVoter() {
			voters = "--no-initial-controllers"
		} else if p.node.host == p.node.hosts[0] && len(p.node.hosts) > 1 {
			text += " This waits until kcoord init has finished on " + strings.Join(p.node.voters()[1:], ", ") + "."
		}
		p.command(text, p.kcoord, "correct that", []string{p.machine.program, "storage", "format", "--config", p.paths.own(settingsFile), "--cluster-id=" + p.options.ClusterID, voters})
	}
	if slices.Contains(strings.Fields(p.brokers["BindsTo"]), kcoordUnit) && p.brokers["UnitFileState"] == "disabled" {
		p.command("Enable "+p.brokers["Id"]+", because kcoord no longer starts it at boot.", nil, "correct that", []string{"systemctl", "enable", p.brokers["Id"]})
	}
	reload := []string{"systemctl", "daemon-reload"}
	before := len(p.changed)
	p.installUnits(kcoordUnit + ".d/*") // must come before kcoord's start, because systemd reads the drop-ins then
	switch isEnabled := p.service["UnitFileState"] == "enabled"; {
	case p.awaitsMove() && !isEnabled:
		p.command("Enable kcoord.", nil, "correct that", reload, []string{"systemctl", "enable", kcoordUnit})
	case !p.awaitsMove() && (!isEnabled || !p.service.isActive()):
		p.command("Enable and start kcoord.", nil, "see `journalctl -u kcoord`", reload, []string{"systemctl", "enable", "--now", kcoordUnit})
	}
	// Check that kcoord is still running before the guard starts. Otherwise the guard would stop the broker.
	isTied := slices.Contains(strings.Fields(p.brokers["Wants"]), guard.Unit)
	if !isTied && !p.awaitsMove() {
		p.command("", nil, "see `journalctl -u kcoord`", []string{"systemctl", "is-active", kcoordUnit})
	}
	p.installUnits(guard.Unit)
	p.installUnits(packagedUnit + ".d/*")
	dropIn := filepath.Join(p.paths.units, p.brokers["Id"]+".d", "kcoord.conf")
	if text, _ := readIfExists(dropIn); slices.Contains(p.kept, dropIn) && !bytes.Contains(text, []byte(guard.Unit)) { // install has reported a read error
		return usererror.Errorf("%s was edited, and does not start %s: move your own lines to another drop-in, remove this file, and run kcoord init again", dropIn, guard.Unit)
	}
	running, err := p.machine.unit(ctx, guard.Unit)
	switch hasChanged := !isTied || len(p.changed) > before; {
	case hasChanged && p.awaitsMove():
		p.command("Let "+p.brokers["Id"]+" start kcoord and its guard.", nil, "correct that", reload)
	case !p.awaitsMove() && (hasChanged || !running.isActive()):
		p.command("Start the guard, which stops "+p.brokers["Id"]+" if kcoord stays unavailable.", nil, "correct that", reload, []string{"systemctl", "restart", guard.Unit})
	}
	return err
}

// restoreOnFailure makes a step write the earlier files back if it fails. Otherwise a node that was working could restart with
// the files that caused the failure.
func (s *step) restoreOnFailure(files []file) {
	run := s.run
	s.run = func(ctx context.Context, out io.Writer) error {
		failure := run(ctx, out)
		if failure == nil {
			return nil
		}
		for _, f := range files {
			if err := f.write(); err != nil {
				return fmt.Errorf("%w; the earlier %s could not be restored: %w", failure, f.path, err)
			}
		}
		return fmt.Errorf("%w; the earlier files are back in place", failure)
	}
}

// command adds a step that runs commands as the given user, or as root if that is nil. The step does not show the output of
// commands that run as root.
func (p *Plan) command(text string, as *syscall.Credential, advice string, commands ...[]string) {
	p.steps = append(p.steps, step{text, func(ctx context.Context, out io.Writer) error {
		if as == nil {
			out = nil
		}
		for _, command := range commands {
			if _, err := p.machine.run(ctx, as, out, command...); err != nil {
				return fmt.Errorf("%w: %s, and run kcoord init again", err, advice)
			}
		}
		return nil
	}})
}

// packagedUnit is the name by which the packaged drop-in files refer to the broker's systemd unit.
const packagedUnit = "kafka.service"

// installUnits installs the packaged files for systemd that match a pattern.
func (p *Plan) installUnits(pattern string) {
	rename := strings.NewReplacer(packagedUnit, p.brokers["Id"]).Replace
	folder := os.DirFS(p.paths.dropIns)
	names, _ := fs.Glob(folder, pattern) // the patterns are valid
	if len(names) == 0 {
		p.err = cmp.Or(p.err, usererror.Errorf("%s has no %s: install kcoord's deb or rpm again", p.paths.dropIns, pattern))
	}
	for _, name := range names {
		text, err := fs.ReadFile(folder, name)
		p.err = cmp.Or(p.err, err)
		p.install(file{filepath.Join(p.paths.units, rename(name)), []byte(rename(string(text))), -1, -1, 0o644})
	}
}
