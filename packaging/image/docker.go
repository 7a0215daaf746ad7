package main

import (
	"encoding/json"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

// Docker has two image stores. The containerd store takes an image's name from an annotation. The classic store ignores the OCI
// index, and reads the file manifest.json.
const (
	tagAnnotation        = "org.opencontainers.image.ref.name"
	containerdAnnotation = "io.containerd.image.name"
)

// fullName returns the name under which Docker looks up a tag, such as docker.io/library/kcoord:dev.
func fullName(tag string) (string, error) {
	parsed, err := name.NewTag(tag)
	if err != nil {
		return "", err
	}
	return strings.Replace(parsed.Name(), name.DefaultRegistry, "docker.io", 1), nil
}

// writeDockerManifest adds manifest.json to the layout of a single image. The format cannot describe several architectures.
func writeDockerManifest(dir string, index v1.ImageIndex) error {
	listed, err := index.IndexManifest()
	if err != nil || listed.Manifests[0].MediaType.IsIndex() {
		return err
	}
	only := listed.Manifests[0]
	img, err := index.Image(only.Digest)
	if err != nil {
		return err
	}
	manifest, err := img.Manifest()
	if err != nil {
		return err
	}
	entry := tarball.Descriptor{Config: blobPath(manifest.Config), RepoTags: []string{only.Annotations[tagAnnotation]}}
	for _, layer := range manifest.Layers {
		entry.Layers = append(entry.Layers, blobPath(layer))
	}
	text, err := json.Marshal(tarball.Manifest{entry})
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "manifest.json"), text, 0o644)
}

func blobPath(d v1.Descriptor) string { return path.Join("blobs", d.Digest.Algorithm, d.Digest.Hex) }
