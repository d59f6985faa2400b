package millstream

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Options say how a client connects. The zero value connects to 127.0.0.1:7420 without encryption.
type Options struct {
	// Endpoints are the nodes as host[:port]. Name all of them: the client connects to no others.
	Endpoints []string

	// User needs Password or PasswordFile. The file is read again after a refusal, so the password can be replaced.
	// Without TLS, the password is sent only to this machine, unless all endpoints are written as http://host[:port].
	User, Password, PasswordFile string

	// TLS encrypts the connections. So do the files below, which replace its roots and its certificate.
	TLS *tls.Config

	// CAFile, CertFile and KeyFile are PEM files. They are read again after a failed connection, so they can be renewed.
	CAFile, CertFile, KeyFile string

	// Timeout limits a call with all its retries, or each page, if its context has no deadline. It should exceed a failover.
	// Zero: 10 s, plus the time that a large message needs on a slow link.
	Timeout time.Duration

	// Logger gets the errors that workers, producers and tails survive. Nil: [slog.Default].
	Logger *slog.Logger

	// Tracer makes spans, and continues the trace of each entry in its handler; see the package otelmillstream. Nil: no tracing.
	Tracer Tracer
}

// OptionsFromEnv reads the variables of the command line: MILLSTREAM_ENDPOINTS, _USER, _PASSWORD, _PASSWORD_FILE and _TLS_*.
func OptionsFromEnv() Options {
	variable := func(name string) string { return os.Getenv("MILLSTREAM_" + name) }
	options := Options{User: variable("USER"), CAFile: variable("TLS_CA"), CertFile: variable("TLS_CERT"), KeyFile: variable("TLS_KEY")}
	if endpoints := variable("ENDPOINTS"); endpoints != "" {
		options.Endpoints = strings.Split(endpoints, ",")
	}
	if options.User != "" {
		options.Password, options.PasswordFile = variable("PASSWORD"), variable("PASSWORD_FILE")
	}
	return options
}

var endpointPattern = regexp.MustCompile(`^(?:http://)?([\w.-]{1,253}|\[[\da-fA-F:.]{2,45}\])(?::(\d{1,5}))?$`)

// addresses returns the endpoints as host:port.
func (o *Options) addresses() ([]string, error) {
	if len(o.Endpoints) == 0 {
		return []string{"127.0.0.1:7420"}, nil
	}
	var addresses []string
	for i, endpoint := range o.Endpoints {
		port := 0
		match := endpointPattern.FindStringSubmatch(strings.TrimSpace(endpoint))
		if match != nil {
			port, _ = strconv.Atoi(cmp.Or(match[2], "7420"))
		}
		if port < 1 || port > 65535 {
			// The text is not repeated, because a URL can contain a password.
			return nil, invalid("Endpoints", fmt.Sprintf("number %d %s", i+1, endpointProblem(endpoint)))
		}
		if address := match[1] + ":" + strconv.Itoa(port); !slices.Contains(addresses, address) {
			addresses = append(addresses, address)
		}
	}
	return addresses, nil
}

// endpointProblem says why an endpoint is not valid.
func endpointProblem(endpoint string) string {
	switch scheme, _, _ := strings.Cut(strings.ToLower(strings.TrimSpace(endpoint)), "://"); scheme {
	case "redis", "rediss":
		return "is a URL for Redis clients: name the node's gRPC port as host:port, by default 7420"
	case "https":
		return "is a URL with https: name host or host:port, and set CAFile or TLS"
	case "http":
		return "is not http://host or http://host:port: it can have no user and no path"
	}
	return "is not host or host:port"
}

// checkClearText fails if a password without TLS would leave this machine, and the endpoints do not allow that.
func (o *Options) checkClearText(addresses []string) error {
	isRemote := func(address string) bool {
		host, _, _ := net.SplitHostPort(address)
		return host != "localhost" && !net.ParseIP(host).IsLoopback()
	}
	lacksScheme := func(endpoint string) bool { return !strings.HasPrefix(strings.TrimSpace(endpoint), "http://") }
	if slices.ContainsFunc(addresses, isRemote) && slices.ContainsFunc(o.Endpoints, lacksScheme) {
		return invalid("Endpoints", "the password would be sent without encryption: use TLS, or name all endpoints as http://HOST")
	}
	return nil
}

// authorization returns the value of that header, or "" without a user.
func (o *Options) authorization() (string, error) {
	if (o.User == "") != (o.Password == "" && o.PasswordFile == "") {
		return "", invalid("User", "a user and a password must be given together")
	}
	if strings.Contains(o.User, ":") {
		return "", invalid("User", "must not contain a colon")
	}
	if o.User == "" {
		return "", nil
	}
	password := o.Password
	if o.PasswordFile != "" {
		var err error
		if password, err = readPassword(o.PasswordFile); err != nil {
			return "", invalid("PasswordFile", err.Error())
		}
	}
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(o.User+":"+password)), nil
}

// tlsConfig reads the files. It returns nil for connections without encryption.
func (o *Options) tlsConfig() (*tls.Config, error) {
	if o.TLS == nil && o.CAFile == "" && o.CertFile == "" && o.KeyFile == "" {
		return nil, nil
	}
	config := cmp.Or(o.TLS, &tls.Config{}).Clone()
	if o.CAFile != "" {
		config.RootCAs = x509.NewCertPool()
		content, err := readText(o.CAFile)
		if err == nil && !config.RootCAs.AppendCertsFromPEM(content) {
			err = errors.New("has no certificate in PEM format")
		}
		if err != nil {
			return nil, invalid("CAFile", err.Error())
		}
	}
	if (o.CertFile == "") != (o.KeyFile == "") {
		return nil, invalid("CertFile", "must be given together with KeyFile")
	}
	if o.CertFile != "" {
		certificate, err := readKeyPair(o.CertFile, o.KeyFile)
		if err != nil {
			return nil, invalid("CertFile", err.Error())
		}
		config.Certificates = []tls.Certificate{certificate}
	}
	return config, nil
}
