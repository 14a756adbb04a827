package bucket

import (
	"net"
	"net/url"
	"testing"
)

func TestAnUnknownHostOfABucketIsMisaddressed(t *testing.T) {
	s := &Storage{endpoint: &url.URL{Host: "storage.test:9000"}}
	for host, want := range map[string]bool{"backups.storage.test": true, "storage.test": false, "proxy.test": false} {
		if err := s.explain(t.Context(), &net.DNSError{Name: host, IsNotFound: true}); MayBeMisaddressed(err) != want {
			t.Errorf("%v: want %t", err, want)
		}
	}
}

func TestALookupThatTimesOutIsNotMisaddressed(t *testing.T) {
	s := &Storage{endpoint: &url.URL{Host: "storage.test:9000"}}
	if err := s.explain(t.Context(), &net.DNSError{Name: "backups.storage.test", IsTimeout: true}); MayBeMisaddressed(err) {
		t.Errorf("%v counts as misaddressed", err)
	}
}
