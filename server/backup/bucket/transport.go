package bucket

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/slim-cp/slim-cp/internal/files/input"
	"github.com/slim-cp/slim-cp/internal/sleep"
)

const (
	// maxAnswerBytes bounds every answer but an object. A page of a list has about 400 KB.
	maxAnswerBytes = 16 << 20
	// headBytes is how far the root element of a list, or the code of an error, may be from an answer's start.
	headBytes = 512
	// maxRepeats is how often a read is repeated. The pause doubles from firstPause, to 13 s in all.
	maxRepeats, firstPause = 7, 100 * time.Millisecond
	// longestPause bounds the pause that a storage asks for.
	longestPause = 30 * time.Second
)

// errNoStorage means that something else has answered, such as a web server.
var errNoStorage = errors.New("the endpoint is no S3 storage")

// passingStatuses are those with which storages ask for a request to be repeated.
var passingStatuses = []int{
	http.StatusRequestTimeout, http.StatusTooManyRequests, http.StatusInternalServerError,
	http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout,
}

// newTransport returns the library's transport, which follows HTTPS_PROXY and waits a minute for an answer.
func newTransport(ctx context.Context, caFile string) (*http.Transport, error) {
	transport, err := minio.DefaultTransport(true)
	if err != nil || caFile == "" {
		return transport, err
	}
	authorities, err := input.ReadCertificates(ctx, caFile)
	if len(authorities) == 0 {
		return nil, fmt.Errorf("the CAs of the storage (ca_file, or AWS_CA_BUNDLE for a command): %w", err)
	}
	transport.TLSClientConfig.RootCAs = input.Pool(authorities)
	return transport, nil
}

// downloadKey marks the context of a request whose answer is an object.
type downloadKey struct{}

// checkedAnswers is a transport that bounds the answers which the library decodes in memory, and refuses
// those that the library would take for a success. It repeats reads, since the library ignores Retry-After,
// and rewrites lists of versions.
type checkedAnswers struct{ http.RoundTripper }

func (c checkedAnswers) RoundTrip(request *http.Request) (*http.Response, error) {
	answer, err := c.RoundTripper.RoundTrip(request)
	for repeats := 0; err == nil && repeats < maxRepeats && request.Method == http.MethodGet; repeats++ {
		if !asksForRepeat(answer) || !pauseAfter(request.Context(), answer, firstPause<<repeats) {
			break
		}
		_ = answer.Body.Close() // It is only read.
		answer, err = c.RoundTripper.RoundTrip(request)
	}
	if err != nil {
		return nil, err
	}
	hasSucceeded := answer.StatusCode < http.StatusMultipleChoices
	if hasSucceeded && request.Context().Value(downloadKey{}) != nil {
		return answer, nil
	}
	answer.Body = http.MaxBytesReader(nil, answer.Body, maxAnswerBytes)
	if hasSucceeded {
		err := checkSuccess(request.Method, answer)
		if query := request.URL.Query(); err == nil && query.Has("versions") {
			err = rewriteVersions(query, answer)
		}
		if err != nil {
			return nil, errors.Join(err, answer.Body.Close())
		}
	}
	return answer, nil
}

// headOf returns the first bytes of an answer, which can still be read whole.
func headOf(answer *http.Response) ([]byte, error) {
	body := bufio.NewReader(answer.Body)
	answer.Body = readCloser{body, answer.Body}
	head, err := body.Peek(headBytes)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return head, err
}

func asksForRepeat(answer *http.Response) bool {
	if answer.StatusCode != http.StatusBadRequest {
		return slices.Contains(passingStatuses, answer.StatusCode)
	}
	head, _ := headOf(answer) // The library reports an answer that cannot be read.
	return bytes.Contains(head, []byte("<Code>RequestTimeout</Code>"))
}

// pauseAfter waits for as long as an answer asks, and at least for about a given time. It returns false
// at once if the context would end first, so that the answer's reason is not lost.
func pauseAfter(ctx context.Context, answer *http.Response, least time.Duration) bool {
	asked := answer.Header.Get("Retry-After") // in seconds, or as a date
	seconds, _ := strconv.ParseUint(asked, 10, 16)
	date, _ := http.ParseTime(asked)
	pause := min(max(time.Duration(seconds)*time.Second, time.Until(date), least+rand.N(least/4)), longestPause) //nolint:gosec // The jitter is no secret.
	deadline, isLimited := ctx.Deadline()
	return (!isLimited || time.Until(deadline) > pause) && sleep.For(ctx, pause)
}

// checkSuccess checks the answer to an upload or a list. It cannot go by the content type: Google's answer
// to an upload is empty, and of the type text/html.
func checkSuccess(method string, answer *http.Response) error {
	head, err := headOf(answer)
	if err != nil {
		return err
	}
	tag := answer.Header.Get("ETag") // Its value is not compared, since it is no MD5 under KMS.
	switch {
	case method == http.MethodGet && (bytes.Contains(head, []byte("<ListBucketResult")) || bytes.Contains(head, []byte("<ListVersionsResult"))):
		return nil
	case method == http.MethodGet, len(bytes.TrimSpace(head)) > 0:
		return fmt.Errorf("%w: it answers with a page of the type %.60q", errNoStorage, answer.Header.Get("Content-Type"))
	case tag == "" || strings.HasPrefix(tag, "W/"):
		return fmt.Errorf("%w: its answer has no ETag of an object", errNoStorage)
	}
	return nil
}

type readCloser struct {
	io.Reader
	io.Closer
}
