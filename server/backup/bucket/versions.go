package bucket

import (
	"bytes"
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"
)

// errNoVersions means that a storage answers a request for versions with something that is no complete list of them.
var errNoVersions = errors.New("this storage's versions need its own tool")

// versionsPage is a page of a list of versions, with only the elements that List needs. It has no delete markers.
// Google has its own names for three elements: NextMarker, NextGenerationMarker and Generation.
type versionsPage struct {
	EncodingType         string
	IsTruncated          bool
	NextKeyMarker        string
	NextMarker           string     `xml:",omitempty"`
	NextVersionIDMarker  string     `xml:"NextVersionIdMarker"`
	NextGenerationMarker string     `xml:",omitempty"`
	Contents             []struct{} // objects without versions, from a storage that has ignored the request's parameter
	Versions             []struct {
		Key          string
		VersionID    string `xml:"VersionId"`
		Generation   string `xml:",omitempty"`
		LastModified time.Time
		Size         int64
	} `xml:"Version"`
}

// rewriteVersions replaces the body of an answer by the same page of versions in Amazon's dialect. The library
// refuses every element that it does not know, such as Ceph's Tenant.
func rewriteVersions(query url.Values, answer *http.Response) error {
	var page versionsPage
	if err := xml.NewDecoder(answer.Body).Decode(&page); err != nil {
		return fmt.Errorf("the list of versions: %w", err)
	}
	page.useAmazonsNames()
	if err := page.check(query); err != nil {
		return err
	}
	var body bytes.Buffer
	if err := xml.NewEncoder(&body).EncodeElement(page, xml.StartElement{Name: xml.Name{Local: "ListVersionsResult"}}); err != nil {
		return err
	}
	answer.Body, answer.ContentLength = readCloser{&body, answer.Body}, int64(body.Len())
	return nil
}

func (p *versionsPage) useAmazonsNames() {
	p.NextKeyMarker, p.NextMarker = cmp.Or(p.NextKeyMarker, p.NextMarker), ""
	p.NextVersionIDMarker, p.NextGenerationMarker = cmp.Or(p.NextVersionIDMarker, p.NextGenerationMarker), ""
	for i := range p.Versions {
		version := &p.Versions[i]
		version.VersionID, version.Generation = cmp.Or(version.VersionID, version.Generation), ""
	}
}

// check refuses a page that would hide versions, or that would make the library repeat the given query for ever.
func (p *versionsPage) check(query url.Values) error {
	hasIDs := len(p.Contents) == 0
	for _, version := range p.Versions {
		hasIDs = hasIDs && version.VersionID != ""
	}
	nextKey := p.NextKeyMarker
	if p.EncodingType == "url" {
		nextKey, _ = url.QueryUnescape(nextKey) // A malformed marker counts as none.
	}
	// The library keeps a marker that the page leaves empty.
	isNew := func(marker, parameter string) bool { return marker != "" && marker != query.Get(parameter) }
	switch {
	case !hasIDs:
		return fmt.Errorf("%w: it lists objects without the ids of their versions", errNoVersions)
	case p.IsTruncated && !isNew(nextKey, "key-marker") && !isNew(p.NextVersionIDMarker, "version-id-marker"):
		return fmt.Errorf("%w: its list does not lead to the next page", errNoVersions)
	}
	return nil
}
