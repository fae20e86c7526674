package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/partial"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// These are the media types of a Helm chart in a registry. See https://helm.sh/docs/topics/registries/.
const (
	chartConfig  types.MediaType = "application/vnd.cncf.helm.config.v1+json"
	chartContent types.MediaType = "application/vnd.cncf.helm.chart.content.v1.tar+gzip"
)

// registryKeychain looks for credentials in the environment first, and then in the configuration of Docker
// and Podman.
var registryKeychain = authn.NewMultiKeychain(environmentKeychain{}, authn.DefaultKeychain)

type environmentKeychain struct{}

func (environmentKeychain) Resolve(authn.Resource) (authn.Authenticator, error) {
	user := os.Getenv("DEKUPER_REGISTRY_USER")
	password := os.Getenv("DEKUPER_REGISTRY_PASSWORD")
	if password == "" {
		return authn.Anonymous, nil
	}
	return &authn.Basic{Username: user, Password: password}, nil
}

type referenceAction func(name.Reference) error

func forEachReference(references []string, act referenceAction) error {
	for _, text := range references {
		reference, err := name.ParseReference(text)
		if err != nil {
			return err
		}
		if err := act(reference); err != nil {
			return fmt.Errorf("%s: %w", reference.Context(), simplifyRegistryError(err))
		}
	}
	return nil
}

// simplifyRegistryError reduces a registry's error to its first code and message, without the long request
// URL and the machine-readable details.
func simplifyRegistryError(err error) error {
	registryErr, ok := errors.AsType[*transport.Error](err)
	if !ok || len(registryErr.Errors) == 0 {
		return err
	}
	first := transport.Diagnostic{Code: registryErr.Errors[0].Code, Message: registryErr.Errors[0].Message}
	return &transport.Error{StatusCode: registryErr.StatusCode, Errors: []transport.Diagnostic{first}}
}

func checkPushPermission(tag name.Reference) error {
	return remote.CheckPushPermission(tag, registryKeychain, remote.DefaultTransport)
}

func pushFrom(folder string) referenceAction {
	return func(tag name.Reference) error {
		index, err := findImage(folder, tag.String())
		if err != nil {
			return err
		}
		return remote.WriteIndex(tag, index, remote.WithAuthFromKeychain(registryKeychain))
	}
}

func pushChart(file string, metadata io.Reader) referenceAction {
	return func(tag name.Reference) error {
		config, err := io.ReadAll(metadata)
		if err != nil {
			return err
		}
		content, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		login := remote.WithAuthFromKeychain(registryKeychain)
		var descriptors []v1.Descriptor
		for _, blob := range []v1.Layer{static.NewLayer(config, chartConfig), static.NewLayer(content, chartContent)} {
			if err := remote.WriteLayer(tag.Context(), blob, login); err != nil {
				return err
			}
			descriptor, err := partial.Descriptor(blob)
			if err != nil {
				return err
			}
			descriptors = append(descriptors, *descriptor)
		}
		manifest := v1.Manifest{
			SchemaVersion: 2,
			MediaType:     types.OCIManifestSchema1,
			Config:        descriptors[0],
			Layers:        descriptors[1:],
		}
		return remote.Put(tag, chartManifest{manifest}, login)
	}
}

type chartManifest struct{ manifest v1.Manifest }

func (m chartManifest) RawManifest() ([]byte, error)        { return json.Marshal(m.manifest) }
func (m chartManifest) MediaType() (types.MediaType, error) { return m.manifest.MediaType, nil }

// pullWith returns an action that checks whether an image can be pulled. It reads every manifest, and also
// opens every blob, because registries often serve blobs from another host.
func pullWith(keychain authn.Keychain) referenceAction {
	login := remote.WithAuthFromKeychain(keychain)
	var pull referenceAction
	pull = func(reference name.Reference) error {
		found, err := remote.Get(reference, login)
		if err != nil {
			return err
		}
		var lists struct {
			v1.Manifest
			Manifests []v1.Descriptor
		}
		if err := json.Unmarshal(found.Manifest, &lists); err != nil {
			return err
		}
		descriptors := lists.Manifests
		read := func(descriptor name.Digest) error { return pull(descriptor) }
		if !found.MediaType.IsIndex() {
			descriptors = append(lists.Layers, lists.Config)
			read = func(descriptor name.Digest) error { return checkBlobAccess(descriptor, login) }
		}
		for _, descriptor := range descriptors {
			if err := read(reference.Context().Digest(descriptor.Digest.String())); err != nil {
				return err
			}
		}
		return nil
	}
	return pull
}

func checkBlobAccess(digest name.Digest, login remote.Option) error {
	blob, err := remote.Layer(digest, login)
	if err != nil {
		return err
	}
	content, err := blob.Compressed()
	if err != nil {
		return err
	}
	return content.Close()
}
