package setup

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/config/quorumsetup"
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
	wasAppended  bool // server.properties contains the lines of a move
	movesAnew    bool // the broker's listeners or the lines of the move have changed
	lines        []line
	node         node
	certificates ssl.Settings // the node's files, before they are installed

	steps    []step
	changed  []string // the files that the steps write
	replaced []file   // the replaced files with their old content, for restoring them if kcoord check fails
	kept     []string // the files that differ from init's, because a person has edited them
	err      error    // the error of the first file that could not be read
}

type step struct {
	text string // describes the step in the printed plan; empty for a file, or a step that is not worth a line
	run  func(ctx context.Context, out io.Writer) error
}

// Prepare returns the plan for a machine. It changes nothing.
func Prepare(ctx context.Context, m Machine, o Options) (p *Plan, err error) {
	p = &Plan{machine: m, options: o, paths: pathsBelow(m.root)}
	for _, stage := range []func(context.Context) error{p.readMachine, p.readBroker, p.planGroups, p.planFiles, p.checkOverrides, p.planService, p.planMove} {
		if err := cmp.Or(stage(ctx), p.err); err != nil {
			return nil, err
		}
	}
	return p, nil
}

// IsEmpty reports whether the machine is already set up.
func (p *Plan) IsEmpty() bool { return p.steps == nil }

// Apply runs the steps, and stops at the first that fails. Warnings and progress go to out.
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
	p.brokerUser, err = p.machine.userOf(ctx, p.brokers)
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

func (p *Plan) readBroker(ctx context.Context) error {
	path := p.options.Properties
	if firstFile(path) == "" {
		return usererror.Errorf("%s does not exist: name the broker's file with --properties", path)
	}
	file, err := config.OpenProperties(path, p.machine.environment(ctx, p.brokers))
	if err != nil {
		return usererror.Mark(err)
	}
	appended, changedKey := p.record.restore(file)
	if appended != nil && changedKey != "" { // the file no longer shows how clients connect: for example, its listeners may have lost their TLS
		return usererror.Errorf("%s in %s has changed since kcoord's lines were added there: remove these lines, make the change in the original ones, and run kcoord init again", changedKey, path)
	}
	p.wasAppended, p.record.Appended = appended != nil, appended
	p.record.MustMove = p.record.MustMove || p.wasAppended
	if changedKey != "" && p.record.MustMove && p.brokers.isActive() {
		return usererror.Errorf("%s in %s has changed, and the running broker still has its old listeners: stop the broker, run kcoord init again, and then start the broker", changedKey, path)
	}
	if changedKey != "" { // if this run fails halfway, kcoord may fit neither the old value nor the new one
		p.movesAnew, p.record.Listeners = true, map[string]string{changedKey: "unknown"}
	}
	if p.broker, err = readBroker(file, p.machine.names[0]); err != nil {
		return err
	}
	joins := p.options.Join || (p.isFormatted && p.record.Joined != nil)
	p.node, err = newNode(p.broker, list(strings.Join(p.options.Nodes, ",")), slices.Clone(p.machine.names), p.record.QuorumPort, joins)
	p.node.brokerUser = nameOrID(p.brokers.user(), p.brokerUser.Uid)
	return err
}

// planGroups lets kcoord read the broker's files, and lets the operator use kcoord's commands.
func (p *Plan) planGroups(ctx context.Context) error {
	needed := append([]string{p.broker.file.Name}, p.broker.file.ProviderFiles()...)
	for _, l := range p.broker.taken {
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
	p.lines = p.broker.lines(issuer)
	path := p.paths.own(settingsFile)
	existing, loadErr := config.Load(config.Sources{YAML: path})
	if p.broker.account().mechanism != "" {
		p.node.account = cmp.Or(p.options.Account, existing.Account.SASL.Username, "kcoord")
		if p.node.password, err = p.password(existing.Account.SASL.Password); err != nil {
			return err
		}
	}
	if p.node.joined != nil {
		p.node.shared = p.node.joined.Inherited
	}
	if p.isFormatted && loadErr == nil { // without broker.groups, for example, kcoord could begin to coordinate
		p.node.shared = quorumsetup.Inherited(existing)
	}
	p.install(p.ownFile(settingsFile, settings(p.broker, p.node, p.paths)))
	if slices.Contains(p.kept, path) {
		if loadErr != nil {
			return usererror.Mark(loadErr)
		}
		if err := p.planEditedSettings(existing); err != nil {
			return err
		}
	}
	if firstFile(p.paths.own(tokensFile)) == "" {
		p.install(p.ownFile(tokensFile, ""))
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
	switch sum := checksum(old); {
	case old == nil:
	case bytes.Equal(old, f.content):
		p.record.add(f)
		return
	case sum == packagedSettings || slices.Contains(p.record.Checksums[f.path], sum):
		p.replaced = append(p.replaced, file{f.path, old, f.uid, f.gid, f.mode})
	default:
		p.kept = append(p.kept, f.path)
		return
	}
	p.record.add(f)
	p.write(f)
}

// write adds the step that writes a file.
func (p *Plan) write(f file) {
	p.changed = append(p.changed, f.path)
	p.steps = append(p.steps, step{"", func(context.Context, io.Writer) error {
		if folder := filepath.Dir(f.path); firstFile(folder) == "" { // create the folder of a systemd drop-in; chmod it, because the umask may hide it from other users
			if err := cmp.Or(os.Mkdir(folder, 0o755), os.Chmod(folder, 0o755)); err != nil {
				return err
			}
		}
		return f.write()
	}})
}
