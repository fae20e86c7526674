// Command oci handles image formats and registry access for `npm run images`.
//
//	oci add LAYOUT < image.json          adds an image to an OCI layout, and prints its names
//	oci may-push TAG...                  fails unless the credentials allow pushing these tags
//	oci push LAYOUT TAG...               pushes the tagged images from a layout
//	oci push-chart FILE TAG < Chart.json pushes a packed Helm chart
//	oci pull REFERENCE...                fails unless the credentials can read every manifest and blob
//	oci pull-as-stranger REFERENCE...    like pull, but without credentials
//
// The exit code is 3 if the registry denies access.
package main

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
)

const exitDenied = 3

// accessDeniedStatuses includes 404, because some registries hide private repositories from anonymous users.
var accessDeniedStatuses = []int{http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound}

func main() {
	err := run(os.Args[1:])
	if err == nil {
		return
	}
	fmt.Fprintln(os.Stderr, err)
	if registryErr, ok := errors.AsType[*transport.Error](err); ok &&
		slices.Contains(accessDeniedStatuses, registryErr.StatusCode) {
		os.Exit(exitDenied)
	}
	os.Exit(1)
}

func run(args []string) error {
	if len(args) >= 2 {
		switch command, first, rest := args[0], args[1], args[2:]; command {
		case "add":
			return addImage(first, os.Stdin, os.Stdout)
		case "may-push":
			return forEachReference(args[1:], checkPushPermission)
		case "push":
			return forEachReference(rest, pushFrom(first))
		case "push-chart":
			return forEachReference(rest, pushChart(first, os.Stdin))
		case "pull":
			return forEachReference(args[1:], pullWith(registryKeychain))
		case "pull-as-stranger":
			return forEachReference(args[1:], pullWith(authn.NewMultiKeychain()))
		}
	}
	return errors.New("this program is for `npm run images`")
}
