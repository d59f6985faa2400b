package millstream

import (
	"encoding/pem"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
)

func TestAPasswordFileIsDecodedOrRefusedWithTheCause(t *testing.T) {
	path := filepath.Join(t.TempDir(), "password")
	read := func(content string) (string, error) {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		return readPassword(path)
	}
	for _, content := range []string{"aü\n", "\ufeffaü\r\n", "\xff\xfea\x00\xfc\x00", "\xfe\xff\x00a\x00\xfc"} {
		if password, err := read(content); password != "aü" {
			t.Errorf("%q: %q, %v", content, password, err)
		}
	}
	for content, cause := range map[string]string{
		"gr\xfcn": "not valid", "\xff\xfea\x00b": "not valid", "a\x00b\x00": "zero byte", "a\nb": "one line", "a \n": "trailing",
	} {
		if _, err := read(content); err == nil || !strings.Contains(err.Error(), cause) {
			t.Errorf("%q: %v", content, err)
		}
	}
}

func TestACAFileWorksAsWindowsSavesIt(t *testing.T) {
	server := httptest.NewTLSServer(nil)
	server.Close()
	text := strings.ReplaceAll(string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})), "\n", "\r\n")
	options := Options{CAFile: filepath.Join(t.TempDir(), "ca.pem")}
	for _, form := range []encoding.Encoding{unicode.UTF8BOM, unicode.UTF16(unicode.LittleEndian, unicode.UseBOM)} {
		content, _ := form.NewEncoder().Bytes([]byte(text))
		if err := os.WriteFile(options.CAFile, content, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := options.tlsConfig(); err != nil {
			t.Errorf("%v: %v", form, err)
		}
	}
}
