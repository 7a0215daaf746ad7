package main

import (
	"archive/tar"
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/validate"
)

// files reads a tar and returns its files by name.
func files(t *testing.T, r io.Reader) map[string]tarFile {
	t.Helper()
	all := map[string]tarFile{}
	for in := tar.NewReader(r); ; {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			return all
		}
		if err != nil {
			t.Fatal(err)
		}
		data, err := io.ReadAll(in)
		if err != nil {
			t.Fatal(err)
		}
		all[h.Name] = tarFile{*h, data}
	}
}

type tarFile struct {
	tar.Header
	data []byte
}

// load unpacks an image file and reads it like a container engine.
func load(t *testing.T, file string) v1.ImageIndex {
	t.Helper()
	raw, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for name, f := range files(t, bytes.NewReader(raw)) {
		at := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(at), 0o755), os.WriteFile(at, f.data, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	index, err := layout.ImageIndexFromPath(dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := validate.Index(index); err != nil {
		t.Fatal(err)
	}
	return index
}

func TestImage(t *testing.T) {
	binary := filepath.Join(t.TempDir(), "kcoord")
	if err := os.WriteFile(binary, []byte("ELF"), 0o600); err != nil {
		t.Fatal(err)
	}
	out := [2]string{filepath.Join(t.TempDir(), "a.tar"), filepath.Join(t.TempDir(), "b.tar")}
	var raw [2][]byte
	for i := range out {
		index, err := assemble(map[string]string{"amd64": binary, "arm64": binary}, "kcoord:test")
		if err != nil {
			t.Fatal(err)
		}
		if err := write(index, out[i]); err != nil {
			t.Fatal(err)
		}
		if raw[i], err = os.ReadFile(out[i]); err != nil {
			t.Fatal(err)
		}
	}
	if !bytes.Equal(raw[0], raw[1]) {
		t.Error("two images of the same binary differ")
	}
	top, err := load(t, out[0]).IndexManifest()
	if err != nil || len(top.Manifests) != 1 || top.Manifests[0].Annotations["org.opencontainers.image.ref.name"] != "kcoord:test" {
		t.Fatalf("got %+v, %v, want one entry with the tag", top, err)
	}
	index, err := load(t, out[0]).ImageIndex(top.Manifests[0].Digest)
	if err != nil {
		t.Fatal(err)
	}
	m, err := index.IndexManifest()
	if err != nil {
		t.Fatal(err)
	}
	var platforms []string
	for _, d := range m.Manifests {
		platforms = append(platforms, d.Platform.String())
	}
	if got := fmt.Sprint(platforms); got != "[linux/amd64 linux/arm64]" {
		t.Error(got)
	}
	img, err := index.Image(m.Manifests[0].Digest)
	if err != nil {
		t.Fatal(err)
	}
	checkImage(t, img)
}

func TestDockerFindsTheImageByItsTag(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "kcoord-linux-arm64"), []byte("ELF"), 0o600); err != nil {
		t.Fatal(err)
	}
	out := filepath.Join(dir, "kcoord.tar")
	if err := run(out, "kcoord:dev", dir, []string{"arm64"}); err != nil {
		t.Fatal(err)
	}
	img, err := tarball.ImageFromPath(out, new(name.MustParseReference("kcoord:dev").(name.Tag)))
	if err != nil {
		t.Fatal(err)
	}
	checkImage(t, img)
	m, err := load(t, out).IndexManifest()
	if err != nil {
		t.Fatal(err)
	}
	if got := m.Manifests[0].Annotations["io.containerd.image.name"]; got != "docker.io/library/kcoord:dev" {
		t.Errorf("containerd names the image %q", got)
	}
}

func checkImage(t *testing.T, img v1.Image) {
	t.Helper()
	c, err := img.ConfigFile()
	if err != nil {
		t.Fatal(err)
	}
	if c.Config.User != "65532:65532" || fmt.Sprint(c.Config.Entrypoint) != "[/kcoord]" || !c.Created.Equal(epoch) || c.OS != "linux" {
		t.Errorf("%+v", c)
	}
	if _, data := c.Config.Volumes["/var/lib/kcoord"]; !data {
		t.Error("the data folder is not a volume")
	}
	fs := rootOf(t, img)
	if !x509.NewCertPool().AppendCertsFromPEM(fs[rootsFile].data) {
		t.Error("the image has no root certificates")
	}
	if len(fs) != 9 || fs["kcoord"].Mode != 0o555 || fs["var/lib/kcoord/"].Uid != user || fs["var/lib/kcoord/"].Mode != 0o700 {
		t.Errorf("%d files: %+v", len(fs), fs["var/lib/kcoord/"].Header)
	}
}

func rootOf(t *testing.T, img v1.Image) map[string]tarFile {
	t.Helper()
	layers, err := img.Layers()
	if err != nil || len(layers) != 1 {
		t.Fatalf("%d layers, %v", len(layers), err)
	}
	content, err := layers[0].Uncompressed()
	if err != nil {
		t.Fatal(err)
	}
	defer content.Close()
	return files(t, content)
}
