package millstream

import (
	"crypto/tls"
	"errors"
	"os"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// readText reads a file in UTF-8, or in UTF-16 with a byte-order mark. It does not refuse invalid text, because tools write comments
// in any encoding between the blocks of a PEM file.
func readText(path string) ([]byte, error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), content)
	return text, err
}

// readPassword returns the only line of a file.
func readPassword(path string) (string, error) {
	text, err := readText(path)
	if err != nil {
		return "", err
	}
	password := strings.TrimRight(string(text), "\r\n")
	switch {
	case strings.ContainsRune(password, utf8.RuneError):
		return "", errors.New("not valid UTF-8 or UTF-16: save the file as UTF-8")
	case strings.ContainsRune(password, 0):
		return "", errors.New("contains a zero byte: save the file as UTF-8")
	case password == "" || strings.ContainsAny(password, "\r\n"):
		return "", errors.New("must have one line")
	case strings.TrimRight(password, " \t") != password:
		return "", errors.New("the password has trailing spaces or tabs: remove them from the file")
	}
	return password, nil
}

func readKeyPair(certificatePath, keyPath string) (tls.Certificate, error) {
	certificate, err := readText(certificatePath)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := readText(keyPath)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(certificate, key)
}
