package rqlitepp

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"sync"
)

// tlsFiles are the PEM files of a URL, or their contents. Each may be empty.
type tlsFiles struct{ ca, cert, key string }

type loadedTLS struct {
	contents tlsFiles
	config   *tls.Config
	failure  string // of the latest attempt to load them again
}

var loadedFiles sync.Map // a loadedTLS for each tlsFiles

// config follows the files. It fails only if this process has never loaded them.
func (f tlsFiles) config() (*tls.Config, error) {
	entry, wasLoaded := loadedFiles.Load(f)
	latest, _ := entry.(loadedTLS)
	contents, err := f.read()
	// crypto/x509 would ignore the incomplete certificate, and keep those before it.
	if pem := contents.ca + contents.cert; err == nil && wasLoaded && contents != latest.contents &&
		strings.Count(pem, "-----BEGIN") != strings.Count(pem, "-----END") {
		err = fmt.Errorf("cannot load %s: a certificate is incomplete", strings.TrimSpace(f.ca+" "+f.cert))
	}
	if err == nil && (!wasLoaded || contents != latest.contents) {
		var config *tls.Config
		if config, err = f.parse(contents); err == nil {
			loadedFiles.Store(f, loadedTLS{contents: contents, config: config})
			return config, nil
		}
	}
	if wasLoaded {
		if err != nil && err.Error() != latest.failure {
			log.Printf("rqlitepp: %v; the earlier contents stay in use", err)
			loadedFiles.Store(f, loadedTLS{latest.contents, latest.config, err.Error()})
		}
		return latest.config, nil
	}
	return nil, err
}

func (f tlsFiles) read() (tlsFiles, error) {
	for _, file := range []*string{&f.ca, &f.cert, &f.key} {
		if *file != "" {
			content, err := os.ReadFile(*file)
			if err != nil {
				return f, fmt.Errorf("cannot load %s: %w", *file, err)
			}
			*file = string(content)
		}
	}
	return f, nil
}

func (f tlsFiles) parse(contents tlsFiles) (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if f.ca != "" {
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM([]byte(contents.ca)) {
			return nil, fmt.Errorf("cannot load %s: it has no certificate in PEM format", f.ca)
		}
	}
	if f.cert == "" {
		if f.key != "" {
			return nil, errors.New("key needs cert")
		}
		return config, nil
	}
	if f.key == "" {
		f.key, contents.key = f.cert, contents.cert
	}
	pair, err := tls.X509KeyPair([]byte(contents.cert), []byte(contents.key))
	if err != nil {
		return nil, fmt.Errorf("cannot load %s with %s: %w", f.cert, f.key, err)
	}
	config.Certificates = []tls.Certificate{pair}
	return config, nil
}
