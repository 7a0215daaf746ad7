package setup

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/kcoord/kcoord/cmd/internal/cli/guard"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/config/quorumsetup"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/text/shell"
)

// Machine is the computer that init sets up.
type Machine struct {
	root     string // precedes the paths of the system; empty except in tests
	folder   string // the folder with the certificates that the operator provides
	names    []string
	operator string // the caller of sudo, or ""
	program  string // the path of the running kcoord executable
	// run runs a command as the given user, or as root if the user is nil. It returns the output, even after a failure. The command's
	// messages go to progress, or into the error if progress is nil.
	run func(ctx context.Context, as *syscall.Credential, progress io.Writer, command ...string) (string, error)
	// inquire asks other machines for a running quorum. Outside tests, it is quorumsetup.Inquire.
	inquire func(ctx context.Context, q config.Quorum, clusterID string) (*quorumsetup.Running, error)
}

// ThisMachine returns the real machine.
func ThisMachine(ctx context.Context) (Machine, error) {
	if os.Geteuid() != 0 {
		return Machine{}, usererror.Errorf("kcoord init installs files and starts a service: run it with sudo")
	}
	name, err := os.Hostname()
	if err != nil {
		return Machine{}, err
	}
	program, err := os.Executable()
	names := slices.Compact([]string{canonicalName(ctx, name), name})
	return Machine{folder: ".", names: names, operator: os.Getenv("SUDO_USER"), program: program, run: run, inquire: quorumsetup.Inquire}, err
}

// canonicalName finds the same name as Java's InetAddress.getCanonicalHostName.
func canonicalName(ctx context.Context, name string) string {
	addresses, err := net.DefaultResolver.LookupIP(ctx, "ip4", name)
	if err != nil {
		return name
	}
	if names, _ := net.DefaultResolver.LookupAddr(ctx, addresses[0].String()); len(names) > 0 {
		return strings.TrimSuffix(names[0], ".")
	}
	return addresses[0].String()
}

func run(ctx context.Context, as *syscall.Credential, progress io.Writer, command ...string) (string, error) {
	var output, complaint strings.Builder
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Dir, cmd.Env = "/", []string{"PATH=" + os.Getenv("PATH")} // keep only PATH, because kcoord's systemd service will not get settings from the operator's variables either
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: as}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.Stdout, cmd.Stderr = &output, cmp.Or[io.Writer](progress, &complaint)
	if err := cmd.Run(); err != nil {
		return output.String(), fmt.Errorf("`%s` failed: %s", shell.Command("%s", command), cmp.Or(strings.TrimSpace(complaint.String()), err.Error()))
	}
	return strings.TrimSpace(output.String()), nil
}

const kcoordUnit = guard.SidecarUnit

// unit has the properties of a unit of systemd.
type unit map[string]string

func (m Machine) unit(ctx context.Context, name string) (unit, error) {
	text, err := m.run(ctx, nil, nil, "systemctl", "show", "--property=Id,LoadState,ActiveState,UnitFileState,NeedDaemonReload,BindsTo,User,Group,SupplementaryGroups,DynamicUser,MainPID,Wants,ExecStart", "--", name)
	return guard.Properties(text), err
}

func (u unit) isActive() bool { return u["ActiveState"] == "active" }

func (u unit) user() string { return cmp.Or(u["User"], "root") }

// unitName matches the unit names that are safe in the drop-in files, because neither a shell nor systemd interprets their
// characters.
var unitName = regexp.MustCompile(`^\w[\w.@:-]*\.service$`)

func (m Machine) brokerUnit(ctx context.Context, name string) (unit, error) {
	u, err := m.unit(ctx, name)
	switch {
	case err != nil:
		return nil, err
	case u["LoadState"] != "loaded" || !unitName.MatchString(u["Id"]) || u["Id"] == kcoordUnit:
		return nil, usererror.Errorf("systemd has no broker's service %s: name it with --unit", name)
	case u["DynamicUser"] == "yes":
		return nil, refuse(productionPage, "%s has DynamicUser=yes, but kcoord recognizes its broker by a fixed user: give it one", u["Id"])
	}
	return u, nil
}

// user returns the user id and the group ids of a user. It runs id(1), which also knows the users of a directory service.
func (m Machine) user(ctx context.Context, name string) (*syscall.Credential, error) {
	var ids []uint32
	for _, flag := range []string{"-u", "-g", "-G"} {
		text, err := m.run(ctx, nil, nil, "id", flag, "--", name)
		if err != nil {
			return nil, err
		}
		for field := range strings.FieldsSeq(text) {
			id, err := strconv.ParseUint(field, 10, 32)
			if err != nil {
				return nil, fmt.Errorf("the ids of the user %s: %w", name, err)
			}
			ids = append(ids, uint32(id))
		}
	}
	if len(ids) < 3 {
		return nil, fmt.Errorf("the user %s has no ids", name)
	}
	return &syscall.Credential{Uid: ids[0], Gid: ids[1], Groups: ids[2:]}, nil
}

// userOf returns the user of a unit, with the groups that the unit adds.
func (m Machine) userOf(ctx context.Context, u unit) (*syscall.Credential, error) {
	c, err := m.user(ctx, u.user())
	if err != nil {
		return nil, err
	}
	for name := range strings.FieldsSeq(u["Group"] + " " + u["SupplementaryGroups"]) {
		entry, _ := m.run(ctx, nil, nil, "getent", "group", "--", name) // NAME:PASSWORD:ID:MEMBERS; empty for an id without a name
		if fields := strings.Split(entry, ":"); len(fields) > 2 {
			name = fields[2]
		}
		if id, err := strconv.ParseUint(name, 10, 32); err == nil {
			c.Groups = append(c.Groups, uint32(id))
		}
	}
	return c, nil
}

// nameOrID returns the user's name if kcoord can look it up without a directory service. Otherwise it returns the numeric id.
func nameOrID(name string, id uint32) string {
	if _, err := user.Lookup(name); err == nil {
		return name
	}
	return strconv.Itoa(int(id))
}

// hiddenFolders are the folders that kcoord cannot see, because its systemd unit sets ProtectHome= and PrivateTmp=.
var hiddenFolders = []string{"/home/", "/root/", "/run/user/", "/tmp/", "/var/tmp/"}

// groupsToRead returns the groups that a user must join to read a file. It never returns root's group.
func (m Machine) groupsToRead(ctx context.Context, reader syscall.Credential, path string) ([]uint32, error) {
	target, err := filepath.EvalSymlinks(path)
	if err != nil {
		return nil, usererror.Mark(err)
	}
	for _, folder := range hiddenFolders {
		if strings.HasPrefix(path, m.root+folder) || strings.HasPrefix(target, m.root+folder) {
			return nil, usererror.Errorf("kcoord needs %s, but its service cannot see %s: move the file, for example to /etc/kafka", path, folder)
		}
	}
	canRead := func(groups []uint32) bool {
		as := reader
		as.Groups = slices.Concat(reader.Groups, groups)
		_, err := m.run(ctx, &as, nil, "test", "-r", path)
		return err == nil
	}
	var groups []uint32
	for _, p := range []string{path, target} {
		for ; p != filepath.Dir(p); p = filepath.Dir(p) {
			if info, err := os.Stat(p); err == nil && info.Sys().(*syscall.Stat_t).Gid != 0 {
				groups = append(groups, info.Sys().(*syscall.Stat_t).Gid)
			}
		}
	}
	if !canRead(groups) {
		return nil, usererror.Errorf("the user kcoord cannot read %s: let the broker's group read this file and enter its folders (chgrp, chmod g+rX), and use another group than root's", path)
	}
	for i := len(groups) - 1; i >= 0; i-- {
		if fewer := slices.Delete(slices.Clone(groups), i, i+1); canRead(fewer) {
			groups = fewer
		}
	}
	return groups, nil
}
