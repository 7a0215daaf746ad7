//go:build helm && linux

package pods

import (
	"cmp"
	"crypto/rand"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// mount is a file or a folder that a container sees.
type mount struct {
	source   string
	readOnly bool
}

// prepareVolumes returns the volumes of a new pod, by name.
func (k *kubernetes) prepareVolumes(p *pod) map[string]mount {
	volumes := map[string]mount{}
	for _, v := range p.Spec.Volumes {
		m := mount{source: filepath.Join(p.dir, "volumes", v.Name), readOnly: v.EmptyDir == nil}
		makeDir(k.t, m.source, 0o777)
		switch {
		case v.ConfigMap != nil:
			project(k.t, m.source, k.configMaps[v.ConfigMap.Name], v.ConfigMap.projection, p.Spec.Security.FSGroup)
		case v.Secret != nil:
			project(k.t, m.source, k.secrets[v.Secret.Name], v.Secret.projection, p.Spec.Security.FSGroup)
		}
		volumes[v.Name] = m
	}
	for _, claim := range k.set.Spec.Claims {
		m := mount{source: filepath.Join(k.claimsOf(p.ordinal), claim.Metadata.Name)}
		if _, err := os.Stat(m.source); err != nil { // a new ext4 file system
			makeDir(k.t, m.source, 0o755)
			makeDir(k.t, filepath.Join(m.source, "lost+found"), 0o700)
		}
		volumes[claim.Metadata.Name] = m
	}
	if s := p.Spec.Security; s.FSGroup != 0 {
		for _, m := range volumes {
			giveToGroup(k.t, m, s.FSGroup, s.FSGroupChangePolicy)
		}
	}
	return volumes
}

// setSecret creates or replaces a Secret, and renews its files in the running pods.
func (k *kubernetes) setSecret(name string, files map[string]string) {
	k.logf("set the Secret %s", name)
	k.change(func() { k.secrets[name] = files })
	for _, p := range k.pods {
		for _, v := range p.Spec.Volumes {
			if v.Secret != nil && v.Secret.Name == name {
				project(k.t, filepath.Join(p.dir, "volumes", v.Name), files, v.Secret.projection, p.Spec.Security.FSGroup)
			}
		}
	}
}

// project writes or replaces the files of a ConfigMap or a Secret. Like the kubelet, it replaces all at once through a symbolic link.
func project(t *testing.T, dir string, files map[string]string, p projection, group int) {
	if files == nil {
		t.Fatalf("the cluster has no object for the volume %s", filepath.Base(dir))
	}
	if len(p.Items) > 0 {
		selected := map[string]string{}
		for _, item := range p.Items {
			selected[item.Path] = files[item.Key]
			if files[item.Key] == "" {
				t.Fatalf("the object for the volume %s has no key %s", filepath.Base(dir), item.Key)
			}
		}
		files = selected
	}
	version := ".." + rand.Text()
	for name, content := range files {
		writeFile(t, filepath.Join(dir, version, name), content, fs.FileMode(cmp.Or(p.Mode, 0o644)))
	}
	giveToGroup(t, mount{filepath.Join(dir, version), true}, group, "")
	rig.Check(t, cmp.Or(os.Symlink(version, filepath.Join(dir, "..next")), os.Rename(filepath.Join(dir, "..next"), filepath.Join(dir, "..data"))))
	for name := range files {
		if err := os.Symlink(filepath.Join("..data", name), filepath.Join(dir, name)); !os.IsExist(err) {
			rig.Check(t, err)
		}
	}
	entries, err := os.ReadDir(dir)
	rig.Check(t, err)
	for _, e := range entries {
		if _, isKept := files[e.Name()]; !isKept && e.Name() != version && e.Name() != "..data" {
			rig.Check(t, os.RemoveAll(filepath.Join(dir, e.Name())))
		}
	}
}

// giveToGroup applies fsGroup.
func giveToGroup(t *testing.T, m mount, group int, policy string) {
	rig.Check(t, filepath.Walk(m.source, func(path string, info fs.FileInfo, err error) error {
		if err != nil || info.Mode()&fs.ModeSymlink != 0 {
			return err
		}
		if path == m.source && policy == "OnRootMismatch" && info.Mode()&fs.ModeSetgid != 0 && info.Mode()&0o770 == 0o770 {
			return fs.SkipAll
		}
		mode := info.Mode() | 0o440
		if !m.readOnly {
			mode |= 0o220
		}
		if info.IsDir() {
			mode |= fs.ModeSetgid | 0o110
		}
		return cmp.Or(os.Chown(path, -1, group), os.Chmod(path, mode))
	}))
}

func makeDir(t *testing.T, path string, mode fs.FileMode) {
	rig.Check(t, cmp.Or(os.MkdirAll(path, 0o755), os.Chmod(path, mode)))
}

func writeFile(t *testing.T, path, content string, mode fs.FileMode) {
	rig.Check(t, cmp.Or(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(content), mode), os.Chmod(path, mode)))
}
