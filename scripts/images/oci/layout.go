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

// nameAnnotation is the annotation from which containerd takes the name of an imported image.
const nameAnnotation = "io.containerd.image.name"

type imageSpec struct {
	Repository string
	Version    string
	Config     v1.Config
	Platforms  []platformSpec
}

type platformSpec struct {
	Architecture string
	// Layers lists the paths of the layers' tar files, starting with the base layer.
	Layers []string
}

// addImage builds an image and adds it to the OCI layout in folder under two names: a digest and a tag.
//
// The digest is needed because a kubelet finds an imported image only by the exact name in the pod spec. The
// tag is needed because registries delete untagged images. The tag includes part of the digest, so that a
// later build never moves the tag away from an image that is still in use.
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

// findImage returns the image with the given name from the OCI layout in folder.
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
