package main

import (
	"encoding/json"
	"fmt"
	"io"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// containerd names an imported image by this annotation.
const nameAnnotation = "io.containerd.image.name"

type imageSpec struct {
	Repository string
	Version    string
	Config     v1.Config
	Platforms  []platformSpec
}

type platformSpec struct {
	Architecture string
	// Paths of tar files, the lowest layer first.
	Layers []string
}

// add lists the image under a tag, and under its digest: a kubelet finds an imported image only by the name in the pod.
// The tag has a part of the digest, so that a later build takes it from no image that a market uses. Registries delete
// images without a tag.
func addImage(folder string, in io.Reader, out io.Writer) error {
	var spec imageSpec
	if err := json.NewDecoder(in).Decode(&spec); err != nil {
		return err
	}
	index := mutate.IndexMediaType(empty.Index, types.OCIImageIndex)
	for _, platform := range spec.Platforms {
		image, err := buildImage(platform, spec.Config)
		if err != nil {
			return err
		}
		descriptor := v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: platform.Architecture}}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: image, Descriptor: descriptor})
	}
	digest, err := index.Digest()
	if err != nil {
		return err
	}
	path, err := layout.FromPath(folder)
	if err != nil {
		if path, err = layout.Write(folder, empty.Index); err != nil {
			return err
		}
	}
	tag := fmt.Sprintf("%s:%s-%.12s", spec.Repository, spec.Version, digest.Hex)
	reference := fmt.Sprintf("%s@%s", spec.Repository, digest)
	for _, name := range []string{tag, reference} {
		if err := path.AppendIndex(index, layout.WithAnnotations(map[string]string{nameAnnotation: name})); err != nil {
			return err
		}
	}
	return json.NewEncoder(out).Encode(map[string]string{"tag": tag, "reference": reference})
}

func buildImage(spec platformSpec, config v1.Config) (v1.Image, error) {
	image := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	image, err := mutate.ConfigFile(image, &v1.ConfigFile{
		OS: "linux", Architecture: spec.Architecture, Config: config, RootFS: v1.RootFS{Type: "layers"},
	})
	if err != nil {
		return nil, err
	}
	for _, file := range spec.Layers {
		layer, err := tarball.LayerFromFile(file, tarball.WithMediaType(types.OCILayer))
		if err != nil {
			return nil, err
		}
		if image, err = mutate.AppendLayers(image, layer); err != nil {
			return nil, err
		}
	}
	return image, nil
}

// find returns the image that add has listed under this name.
func findImage(folder, name string) (v1.ImageIndex, error) {
	all, err := layout.ImageIndexFromPath(folder)
	if err != nil {
		return nil, err
	}
	list, err := all.IndexManifest()
	if err != nil {
		return nil, err
	}
	for _, entry := range list.Manifests {
		if entry.Annotations[nameAnnotation] == name {
			return all.ImageIndex(entry.Digest)
		}
	}
	return nil, fmt.Errorf("%s has no such image", folder)
}
