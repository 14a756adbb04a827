package upstreamclaim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"github.com/slim-cp/slim-cp/internal/network/dial"
)

const (
	// podCredentials is where Kubernetes mounts the files of a pod's service account.
	podCredentials = "/var/run/secrets/kubernetes.io/serviceaccount" //nolint:gosec // It is a path.
	requestTimeout = 30 * time.Second
	// maxClaimBytes is above the size of any object that Kubernetes stores.
	maxClaimBytes = 4 << 20
)

// apiServer reads the volume claims of one namespace from Kubernetes.
type apiServer struct {
	client                            *http.Client
	address, authorization, namespace string
}

// newAPIServer returns the API server that a pod's environment names, with the credentials in a folder.
func newAPIServer(ctx context.Context, credentials, namespace string) (apiServer, error) {
	host, port := os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT")
	if host == "" || port == "" {
		return apiServer{}, errors.New("KUBERNETES_SERVICE_HOST or KUBERNETES_SERVICE_PORT is not set")
	}
	authorization, err := dial.BearerAuthHeader(ctx, filepath.Join(credentials, "token"))
	if err != nil {
		return apiServer{}, err
	}
	security, err := dial.TLSSettings{CAFile: filepath.Join(credentials, "ca.crt")}.Config(ctx, new([]string))
	if err != nil {
		return apiServer{}, err
	}
	client := &http.Client{Timeout: requestTimeout, Transport: &http.Transport{TLSClientConfig: security, DisableKeepAlives: true}}
	return apiServer{client: client, address: net.JoinHostPort(host, port), authorization: authorization, namespace: namespace}, nil
}

// claim returns the annotations of a volume claim, and whether it exists.
func (a apiServer) claim(ctx context.Context, name string) (annotations map[string]string, exists bool, err error) {
	path := "/api/v1/namespaces/" + url.PathEscape(a.namespace) + "/persistentvolumeclaims/" + url.PathEscape(name)
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+a.address+path, nil)
	if err != nil {
		return nil, false, err
	}
	request.Header.Set("Authorization", a.authorization)
	response, err := a.client.Do(request)
	if err != nil {
		return nil, false, err
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusNotFound {
		return nil, false, nil
	}
	if response.StatusCode != http.StatusOK {
		return nil, false, fmt.Errorf("get the claim %s: %s", name, response.Status)
	}
	var claim struct {
		Metadata struct {
			Annotations map[string]string `json:"annotations"`
		} `json:"metadata"`
	}
	if err := json.NewDecoder(io.LimitReader(response.Body, maxClaimBytes)).Decode(&claim); err != nil {
		return nil, false, fmt.Errorf("read the claim %s: %w", name, err)
	}
	return claim.Metadata.Annotations, true, nil
}
