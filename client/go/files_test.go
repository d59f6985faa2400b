package millstream

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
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
