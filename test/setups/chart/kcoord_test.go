//go:build helm

package chart

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

type container struct {
	Name   string
	Args   []string
	Env    []struct{ Name, Value string }
	Mounts []struct {
		Name string
		Path string `yaml:"mountPath"`
	} `yaml:"volumeMounts"`
}

type statefulSet struct {
	Metadata struct{ Name string }
	Spec     struct {
		Template struct {
			Spec struct {
				Grace      int         `yaml:"terminationGracePeriodSeconds"`
				Init       []container `yaml:"initContainers"`
				Containers []container
				Volumes    []struct {
					Name   string
					Secret *struct{ Items []struct{ Path string } }
				}
			}
		}
	}
}

// pod has the files of a StatefulSet's second pod below a temporary root. That pod formats without asking the others.
type pod struct {
	statefulSet
	root          string
	format, serve container
	ca            *ssltest.CA
}

func newPod(t *testing.T, objects []rig.Manifest) *pod {
	p := &pod{statefulSet: find[statefulSet](t, objects, "StatefulSet"), root: t.TempDir(), ca: ssltest.NewCA(t, "ca")}
	containers := slices.Concat(p.Spec.Template.Spec.Init, p.Spec.Template.Spec.Containers)
	p.format, p.serve = containers[0], containers[1]
	for file, text := range find[struct{ Data map[string]string }](t, objects, "ConfigMap").Data {
		write(t, p.root+"/etc/kcoord/"+file, strings.ReplaceAll(text, "/etc/", p.root+"/etc/"))
	}
	rig.Check(t, os.MkdirAll(p.root+"/var/lib/kcoord/lost+found", 0o700))
	p.mountSecrets(t, "first")
	return p
}

// mountSecrets gives each Secret a certificate with the subject CN=name. Like the kubelet, it replaces one link.
func (p *pod) mountSecrets(t *testing.T, name string) {
	for _, volume := range p.Spec.Template.Spec.Volumes {
		if volume.Secret == nil {
			continue
		}
		cert := p.ca.Issue(t, name)
		if volume.Name == "issuer" {
			cert = p.ca.Certificate
		}
		files := map[string]string{
			"ca.crt": string(read(t, p.ca.Truststore)), "tokens": "write test " + strings.Repeat("0", 64) + "\n", "username": volume.Name, "password": name,
		}
		for block, rest := pem.Decode(read(t, cert.Keystore)); block != nil; block, rest = pem.Decode(rest) {
			if block.Type == "CERTIFICATE" {
				files["tls.crt"] += string(pem.EncodeToMemory(block))
			} else {
				files["tls.key"] = string(pem.EncodeToMemory(block))
			}
		}
		if items := volume.Secret.Items; items != nil {
			maps.DeleteFunc(files, func(file, _ string) bool { return !slices.Contains(items, struct{ Path string }{file}) })
		}
		for _, mount := range p.serve.Mounts {
			if mount.Name != volume.Name {
				continue
			}
			dir := p.root + mount.Path
			for file, text := range files {
				write(t, filepath.Join(dir, name, file), text)
				if err := os.Symlink("..data/"+file, filepath.Join(dir, file)); !os.IsExist(err) {
					rig.Check(t, err)
				}
			}
			rig.Check(t, os.Symlink(name, dir+"/..next"))
			rig.Check(t, os.Rename(dir+"/..next", dir+"/..data"))
		}
	}
}

// command returns kcoord with the variables of the image and the container. It has no folder for temporary files.
func (p *pod) command(t *testing.T, c container, args ...string) *exec.Cmd {
	cmd := exec.Command(rig.Executable(t), args...)
	cmd.Env = []string{
		"KCOORD_DATA=" + p.root + "/var/lib/kcoord", "KCOORD_LISTEN=0.0.0.0:9092", "KCOORD_ADMIN=127.0.0.1:9094", "KCOORD_HTTP=0.0.0.0:9095",
		"TMPDIR=" + p.root + "/missing",
	}
	expand := strings.NewReplacer("$(POD_NAME)", p.Metadata.Name+"-1", "/etc/", p.root+"/etc/")
	for _, v := range c.Env {
		if v.Value == "" {
			v.Value = "from-a-secret"
		}
		cmd.Env = append(cmd.Env, v.Name+"="+expand.Replace(v.Value))
	}
	return cmd
}

func (p *pod) run(t *testing.T, c container, args ...string) string {
	t.Helper()
	return rig.Output(t, p.command(t, c, args...))
}

// TestKcoordStarts checks the rendered settings as they are. Then it starts kcoord with loopback addresses instead of
// the rendered ones, and without brokers or other nodes.
func TestKcoordStarts(t *testing.T) {
	for _, name := range []string{"sasl", "mtls", "everything", "sidecar.yaml"} {
		t.Run(name, func(t *testing.T) {
			var objects []rig.Manifest
			if strings.HasSuffix(name, ".yaml") {
				objects = rig.ParseManifests(t, read(t, examples+name))
			} else {
				objects = render(t, name)
			}
			p := newPod(t, objects)
			p.run(t, p.serve, append([]string{"config", "explain"}, p.serve.Args[1:]...)...)
			p.run(t, p.format, p.format.Args...)
			if info := p.run(t, p.serve, "storage", "info"); !strings.Contains(info, "node.id=1\n") {
				t.Errorf("the second pod is not node 1:\n%s", info)
			}

			web, quorum := freeport.Address(), freeport.Address()
			args := []string{
				"serve", "--admin=127.0.0.1:0", "--http", web, "--upstream", freeport.Address(), "--set=quorum.listen=" + quorum,
				"--set=quorum.advertise=" + quorum, "--set=quorum.bootstrap.servers=" + freeport.Address(),
			}
			if protocol := map[string]string{"sasl": "SASL_SSL", "mtls": "SSL", "everything": "SASL_PLAINTEXT"}[name]; protocol != "" {
				args = append(args, "--set=listeners="+protocol+"://127.0.0.1:0", "--set=gateway.listen=*=127.0.0.1:0")
			} else {
				args = append(args, "--set=listeners=CLIENT://127.0.0.1:0,INTERNAL://127.0.0.1:0", "--set=listener.name.internal.upstream="+freeport.Address())
			}
			kcoord := rig.Background(t, "kcoord", p.command(t, p.serve, args...))
			rig.Retry(t, "the startup probe", func() error {
				if !kcoord.Runs() {
					t.Fatal("kcoord has exited")
				}
				resp, err := http.Get("http://" + web + "/livez")
				if err != nil {
					return err
				}
				defer resp.Body.Close()
				if resp.StatusCode != http.StatusOK {
					return fmt.Errorf("the status is %s", resp.Status)
				}
				return nil
			})

			p.mountSecrets(t, "renewed")
			client := ssltest.Open(t, p.ca.Settings(t, "renewed")).ClientConfig(quorum)
			rig.Retry(t, "the renewed certificate", func() error {
				c, err := tls.Dial("tcp", quorum, client)
				if err != nil {
					return err
				}
				defer func() { _ = c.Close() }()
				if subject := c.ConnectionState().PeerCertificates[0].Subject; subject.CommonName != "renewed" {
					return fmt.Errorf("the subject is %s", subject)
				}
				return nil
			})
		})
	}
}

// TestListenersKeepTheirSecurityApart checks that a listener with its own values inherits no Secret of the first listener.
func TestListenersKeepTheirSecurityApart(t *testing.T) {
	p := newPod(t, render(t, "listeners"))
	for key, want := range map[string]string{
		"same.upstream.issuer.ssl.keystore.location":  "/issuer/tls.crt",
		"same.ssl.client.auth":                        "required",
		"scram.ssl.client.auth":                       "none",
		"scram.ssl.keystore.location":                 "/scram-clients/tls.crt",
		"scram.upstream.sasl.username":                "scram-account",
		"scram.upstream.ssl.keystore.location":        "",
		"scram.upstream.issuer.ssl.keystore.location": "",
		"plain.ssl.keystore.location":                 "",
		"plain.upstream.security.protocol":            "PLAINTEXT",
	} {
		var got struct{ Value string }
		rig.Check(t, json.Unmarshal([]byte(p.run(t, p.serve, "config", "explain", "-o", "json", "listener.name."+key)), &got))
		if strings.TrimPrefix(got.Value, p.root+"/etc/kcoord-secrets") != want {
			t.Errorf("%s is %q, want %q", key, got.Value, want)
		}
	}
}

// TestRestore runs the commands of docs/operate/kubernetes.md on a pod's volume, and then the pod's init container.
func TestRestore(t *testing.T) {
	admin := freeport.Address()
	dev := exec.Command(rig.Executable(t), "dev", "--listen=127.0.0.1:0", "--admin", admin, "--data", t.TempDir())
	dev.Env = []string{}
	rig.Background(t, "kcoord dev", dev)
	p := newPod(t, render(t, "kcoord"))
	var backup []byte
	rig.Retry(t, "a backup", func() (err error) {
		backup, err = p.command(t, p.serve, "backup", "save", "-", "--admin", admin).Output()
		return err
	})

	newQuorum := regexp.MustCompile(`new quorum ([\w-]{22})\.`)
	for _, args := range [][]string{{"backup", "restore", "-", "--set", "quorum.node.id=1"}, {"quorum", "recover", "--yes"}} {
		cmd := p.command(t, container{}, args...) // the maintenance pod has no settings
		cmd.Stdin = bytes.NewReader(backup)
		out, err := cmd.CombinedOutput()
		id := newQuorum.FindSubmatch(out)
		if err != nil || id == nil {
			t.Fatalf("kcoord %s names no new quorum: %v: %s", args, err, out)
		}
		format := newPod(t, rig.RenderChart(t, "kcoord", namespace, upstream, "--set=quorum.clusterId="+string(id[1]))).format
		if out := p.run(t, format, format.Args...); !strings.Contains(out, "already formatted") {
			t.Errorf("the init container has not kept the folder: %s", out)
		}
	}
}
