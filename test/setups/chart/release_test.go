//go:build helm

package chart

import (
	"encoding/json"
	"encoding/pem"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/registry"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestPublishedChartRunsItsImage publishes a release in a registry on loopback.
func TestPublishedChartRunsItsImage(t *testing.T) {
	const version, publish = "1.2.3-rc.1", "../../../scripts/publish.sh"
	server := httptest.NewTLSServer(registry.New())
	defer server.Close()
	dir, host := t.TempDir(), server.Listener.Addr().String()
	authority := write(t, filepath.Join(dir, "ca.crt"), string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	for _, arch := range []string{"amd64", "arm64"} {
		write(t, filepath.Join(dir, "kcoord-linux-"+arch), arch)
	}
	rig.Output(t, exec.Command("go", "run", "../../../packaging/image", "-binaries", dir, "-tag", "kcoord:"+version, "-o", filepath.Join(dir, "kcoord-image.tar")))
	rig.Output(t, exec.Command("../../../scripts/package-chart.sh", version, filepath.Join(dir, "kcoord-chart.tgz")))
	command := func(version string) *exec.Cmd {
		cmd := exec.Command(publish, version, dir, host)
		cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + dir, "SSL_CERT_FILE=" + authority}
		return cmd
	}
	if out, err := command("1.2.3").CombinedOutput(); err == nil || !strings.Contains(string(out), "is not of version 1.2.3") {
		t.Errorf("got %v, want a refusal of the wrong version: %s", err, out)
	}
	rig.Output(t, command(version))

	out, err := rig.Helm(t, "template", "oci://"+host+"/charts/kcoord", "--version", version, "--ca-file", authority, upstream)
	rig.Check(t, err)
	defaultRegistry := string(regexp.MustCompile(`registry=\$\{3:-(.+)\}`).FindSubmatch(read(t, publish))[1])
	image := regexp.MustCompile(`image: "(.*)"`).FindStringSubmatch(out)[1]
	repository, tag, _ := strings.Cut(strings.TrimPrefix(image, defaultRegistry), ":")
	resp, err := server.Client().Get(server.URL + "/v2" + repository + "/manifests/" + tag)
	rig.Check(t, err)
	defer resp.Body.Close()
	var index struct{ Manifests []any }
	rig.Check(t, json.NewDecoder(resp.Body).Decode(&index))
	if len(index.Manifests) != 2 {
		t.Errorf("%s: got %s with %d architectures, want 2", image, resp.Status, len(index.Manifests))
	}
}
