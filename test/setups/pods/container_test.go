//go:build helm && linux

package pods

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// image stands for kcoord's image.
type image struct {
	entrypoint, cmd, env []string
	user                 int
	files                map[string]mount // by path
}

// loadImage reads the image's defaults from the program that builds it.
func loadImage(t *testing.T) image {
	source, err := os.ReadFile("../../../packaging/image/assemble.go")
	rig.Check(t, err)
	find := func(pattern string) []string {
		m := regexp.MustCompile(pattern).FindSubmatch(source)
		if m == nil {
			t.Fatalf("packaging/image/assemble.go no longer matches %s", pattern)
		}
		return strings.Fields(strings.NewReplacer(`"`, "", ",", " ").Replace(string(m[1])))
	}
	const list = `: +\[\]string\{([^}]*)\}`
	i := image{entrypoint: find("Entrypoint" + list), cmd: find("Cmd" + list), env: find("Env" + list)}
	i.user, err = strconv.Atoi(find(`const user = (\d+)`)[0])
	rig.Check(t, err)
	i.files = map[string]mount{i.entrypoint[0]: {rig.Executable(t), true}}
	// The real image has a static binary. Building one takes minutes, so mount the C library and turn off its resolver.
	libraries, _ := exec.Command("ldd", rig.Executable(t)).Output() // fails for a static binary
	for word := range strings.FieldsSeq(string(libraries)) {
		if filepath.IsAbs(word) {
			i.files[word] = mount{word, true}
		}
	}
	i.env = append(i.env, "GODEBUG=netdns=go")
	return i
}

// process is a container, with everything resolved that it needs to start.
type process struct {
	args, env    []string
	credential   syscall.Credential
	mounts       map[string]mount // by path
	readOnlyRoot bool
}

var reference = regexp.MustCompile(`\$\$|\$\([^)]*\)`)

// resolve applies the rules of Kubernetes to a container.
func (k *kubernetes) resolve(p *pod, c container, volumes map[string]mount) process {
	fields := map[string]string{"metadata.name": p.name, "metadata.namespace": namespace, "status.podIP": p.address}
	references := map[string]string{"$$": "$"}
	expand := func(s string) string {
		return reference.ReplaceAllStringFunc(s, func(r string) string {
			if value, ok := references[r]; ok {
				return value
			}
			return r
		})
	}
	r := process{env: append(slices.Clone(k.image.env), "HOSTNAME="+p.name), mounts: maps.Clone(k.image.files), readOnlyRoot: c.Security.ReadOnlyRoot}
	for _, e := range c.Env {
		value := expand(e.Value)
		if e.ValueFrom != nil {
			if value = fields[e.ValueFrom.FieldRef.FieldPath]; value == "" {
				k.t.Fatalf("teach test/setups/pods the source of the variable %s", e.Name)
			}
		}
		references["$("+e.Name+")"] = value
		r.env = append(r.env, e.Name+"="+value)
	}
	for _, arg := range slices.Concat(c.Command, c.Args) {
		r.args = append(r.args, expand(arg))
	}
	if len(r.args) == 0 {
		r.args = k.image.cmd
	}
	if len(c.Command) == 0 {
		r.args = slices.Concat(k.image.entrypoint, r.args)
	}
	s := p.Spec.Security
	r.credential.Uid = uint32(*cmp.Or(c.Security.User, s.User, &k.image.user))
	r.credential.Gid = uint32(*cmp.Or(c.Security.Group, s.Group, &k.image.user))
	if s.FSGroup != 0 {
		r.credential.Groups = []uint32{uint32(s.FSGroup)}
	}
	if r.credential.Uid == 0 {
		k.t.Fatalf("the container %s runs as root", c.Name)
	}
	for _, file := range []string{"/etc/hosts", "/etc/resolv.conf"} {
		r.mounts[file] = mount{filepath.Join(p.dir, file), true}
	}
	for _, m := range c.Mounts {
		v, ok := volumes[m.Name]
		if !ok {
			k.t.Fatalf("the pod has no volume %s", m.Name)
		}
		r.mounts[m.Path] = mount{v.source, v.readOnly || m.ReadOnly}
	}
	return r
}

// start starts a process in the pod's network, with its own mounts and process ids. It gets SIGTERM when the pod's
// context ends, and SIGKILL after the grace period.
func (p *pod) start(ctx context.Context, r process, output io.Writer) (*exec.Cmd, error) {
	root, err := os.MkdirTemp(p.dir, "root")
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, r.args[0], r.args[1:]...)
	cmd.Env, cmd.Dir, cmd.Stdin, cmd.Stdout, cmd.Stderr = r.env, "/", strings.NewReader(""), output, output
	cmd.SysProcAttr = &syscall.SysProcAttr{Chroot: root, Credential: &r.credential, Cloneflags: unix.CLONE_NEWPID}
	cmd.Cancel = func() error { return cmd.Process.Signal(p.stopSignal) }
	cmd.WaitDelay = seconds(p.Spec.GracePeriod, 30)
	result := make(chan error)
	go func() {
		runtime.LockOSThread() // the thread changes its namespaces, so it must end with this goroutine
		err := p.enter()
		if err == nil {
			err = r.mountRoot(root)
		}
		if err == nil {
			err = cmd.Start()
		}
		result <- err
	}()
	return cmd, <-result
}

// enter moves this thread into the pod's network, and gives it its own host name and mounts.
func (p *pod) enter() error {
	network, err := os.Open("/run/netns/" + p.link.name)
	if err != nil {
		return err
	}
	defer network.Close()
	if err := cmp.Or(unix.Setns(int(network.Fd()), unix.CLONE_NEWNET), unix.Unshare(unix.CLONE_NEWNS|unix.CLONE_NEWUTS)); err != nil {
		return err
	}
	return cmp.Or(unix.Sethostname([]byte(p.name)), unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""))
}

func (r process) mountRoot(root string) error {
	proc := filepath.Join(root, "proc")
	if err := cmp.Or(unix.Mount("tmpfs", root, "tmpfs", 0, "mode=755"), os.Mkdir(proc, 0o755), unix.Mount("proc", proc, "proc", 0, "")); err != nil {
		return err
	}
	for _, path := range slices.Sorted(maps.Keys(r.mounts)) {
		if err := r.mounts[path].bind(filepath.Join(root, path)); err != nil {
			return fmt.Errorf("mounting %s: %w", path, err)
		}
	}
	if r.readOnlyRoot {
		return makeReadOnly(root)
	}
	return nil
}

func (m mount) bind(target string) error {
	info, err := os.Stat(m.source)
	if err != nil {
		return err
	}
	if info.IsDir() {
		err = os.MkdirAll(target, 0o755)
	} else {
		// A concurrent fork would inherit an open file, and the root could then not become read-only.
		err = cmp.Or(os.MkdirAll(filepath.Dir(target), 0o755), unix.Mknod(target, unix.S_IFREG|0o644, 0))
	}
	if err = cmp.Or(err, unix.Mount(m.source, target, "", unix.MS_BIND, "")); err != nil || !m.readOnly {
		return err
	}
	return makeReadOnly(target)
}

func makeReadOnly(path string) error {
	return unix.Mount("", path, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY, "")
}
