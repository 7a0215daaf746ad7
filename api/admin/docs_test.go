package admin

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

func TestPageListsAllCalls(t *testing.T) {
	page, err := os.ReadFile("../../docs/coordinator/api.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := map[string]string{} // the calls, by the link to their service
	for _, m := range regexp.MustCompile(`(?m)^\| (\S+\.proto\)) \| .+ \| (.+) \|$`).FindAllStringSubmatch(string(page), -1) {
		rows[m[1]] = m[2]
	}
	protoregistry.GlobalFiles.RangeFilesByPackage("kcoord.admin.v1", func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			var calls []string
			for j := range service.Methods().Len() {
				calls = append(calls, fmt.Sprintf("`%s`", service.Methods().Get(j).Name()))
			}
			link := fmt.Sprintf("[%s](../../api/admin/adminpb/%s)", service.Name(), file.Path())
			if want := strings.Join(calls, ", "); rows[link] != want {
				t.Errorf("the table of services needs the row | %s | … | %s |", link, want)
			}
			delete(rows, link)
		}
		return true
	})
	for link := range rows {
		t.Errorf("the service %s does not exist", link)
	}
}
