package store

import (
	"net/netip"
	"testing"
)

func TestBucketsInTheProvidersSubnetsAreRefused(t *testing.T) {
	client := egressClient{isPublic: isPublic}
	own := []string{"88.99.1.2/24", "2a01:4f8::2/64"}
	for address, isRefused := range map[string]bool{
		"88.99.1.7": true, "2a01:4f8::7": true, "88.99.2.7": false, "2a01:4f8:1::7": false,
	} {
		if err := client.checkAddress("s3.test", netip.MustParseAddr(address), own); (err != nil) != isRefused {
			t.Errorf("%s: got %v", address, err)
		}
	}
}
