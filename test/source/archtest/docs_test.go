package archtest

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const repository = "../../.."

var (
	codeBlock   = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	codeSpan    = regexp.MustCompile("`([^`]+)`")
	link        = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading     = regexp.MustCompile(`(?m)^#+ (.*)$`)
	punctuation = regexp.MustCompile(`[^\pL\pN _-]`)
	plainPath   = regexp.MustCompile(`^[\w.-]+(/[\w.-]+)+/?$`)

	// pageReference matches a page's optional site, its path, and its optional anchor.
	pageReference = regexp.MustCompile(`(https://github.com/kcoord/kcoord/blob/main/)?(docs/[\w/-]+\.md)(?:#([\w-]+))?`)
)

func TestLinksLeadSomewhere(t *testing.T) {
	all := pages(t)
	for page, text := range all {
		for _, m := range link.FindAllStringSubmatch(text, -1) {
			if strings.Contains(m[1], "://") {
				continue
			}
			file, anchor, _ := strings.Cut(m[1], "#")
			target := page
			if file != "" {
				target = filepath.Join(filepath.Dir(page), file)
			}
			if !exists(target) {
				t.Errorf("%s links to %s, which does not exist", page, m[1])
			} else if anchor != "" && !slices.Contains(anchors(all[target]), anchor) {
				t.Errorf("%s links to %s, but %s has no such heading", page, m[1], target)
			}
		}
	}
}

// TestQuotedPathsExist checks the words in backquotes that begin with a top-level folder. It leaves out the changelog,
// which names paths of earlier releases.
func TestQuotedPathsExist(t *testing.T) {
	for page, text := range pages(t) {
		if page == "CHANGELOG.md" {
			continue
		}
		for _, m := range codeSpan.FindAllStringSubmatch(text, -1) {
			for word := range strings.FieldsSeq(m[1]) {
				path := strings.TrimSuffix(strings.TrimPrefix(word, "./"), "/...")
				folder, _, _ := strings.Cut(path, "/")
				if plainPath.MatchString(path) && folder != ".." && exists(folder) && !exists(path) {
					t.Errorf("%s names %s, which does not exist", page, path)
				}
			}
		}
	}
}

// The packages and the image have no docs folder, so a message must name a page by its URL.
func TestMessagesLinkToPages(t *testing.T) {
	all := pages(t)
	for _, p := range list(t) {
		folder := strings.TrimPrefix(p.ImportPath, module)
		files, _ := filepath.Glob(filepath.Join(repository, folder, "*.go"))
		for _, file := range files {
			if strings.HasSuffix(file, "_test.go") || strings.HasPrefix(folder, "test/") {
				continue
			}
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for line := range strings.Lines(string(text)) {
				code, _, _ := strings.Cut(line, "// ")
				for _, m := range pageReference.FindAllStringSubmatch(code, -1) {
					if m[1] == "" || all[m[2]] == "" || m[3] != "" && !slices.Contains(anchors(all[m[2]]), m[3]) {
						t.Errorf("%s names %s: use the URL of an existing page and heading", file, m[0])
					}
				}
			}
		}
	}
}

// TestOtherFilesNamePages checks the pages that comments, alerts, scripts and packaging name. Alerts and the chart are
// installed without the docs folder, so they need URLs.
func TestOtherFilesNamePages(t *testing.T) {
	all, root := pages(t), os.DirFS(repository)
	isText := regexp.MustCompile(`^\.ci/|\.(go|proto|ya?ml|tpl|txt|txtar|sh|service|socket|conf|sed|json|js|py|html)$`)
	err := fs.WalkDir(root, ".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (entry.Name() == ".git" || entry.Name() == "node_modules"):
			return fs.SkipDir
		case entry.IsDir(), !isText.MatchString(path), strings.HasPrefix(path, "test/source/compat/testdata/"):
			return nil
		}
		text, err := fs.ReadFile(root, path)
		needsURL := path == "docs/alerts.yaml" || strings.HasPrefix(path, "packaging/helm/kcoord/") ||
			strings.HasPrefix(path, "packaging/linux/") || strings.HasPrefix(path, "packaging/kcoord.")
		for _, m := range pageReference.FindAllStringSubmatch(string(text), -1) {
			if all[m[2]] == "" || m[3] != "" && !slices.Contains(anchors(all[m[2]]), m[3]) {
				t.Errorf("%s names %s, which does not exist", path, m[0])
			} else if needsURL && m[1] == "" {
				t.Errorf("%s names %s: use the page's URL", path, m[0])
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// TestEachExampleIsRun checks that a script runs each page that shows a command with its output.
func TestEachExampleIsRun(t *testing.T) {
	var scripts []byte
	files, _ := filepath.Glob(filepath.Join(repository, "cmd/kcoord/testdata/script/docs*.txtar"))
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		scripts = append(scripts, text...)
	}
	for page, text := range pages(t) {
		if strings.Contains(text, "\n    $ ") && !strings.Contains(string(scripts), "\ndocs $DOCS/"+strings.TrimPrefix(page, "docs/")) {
			t.Errorf("no script in cmd/kcoord/testdata/script runs the examples of %s", page)
		}
	}
}

func TestIndexListsAllPages(t *testing.T) {
	const index = "docs/README.md"
	all := pages(t)
	for page := range all {
		path, isInManual := strings.CutPrefix(page, "docs/")
		if isInManual && page != index && !strings.Contains(all[index], "]("+path+")") {
			t.Errorf("%s does not link to %s", index, page)
		}
	}
}

// pages returns the text of each Markdown file without its fenced code, by its path in the repository.
func pages(t *testing.T) map[string]string {
	all := map[string]string{}
	root := os.DirFS(repository)
	err := fs.WalkDir(root, ".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.Name() == ".git", entry.Name() == "node_modules":
			if entry.IsDir() {
				return fs.SkipDir
			}
		case strings.HasSuffix(path, ".md"):
			text, err := fs.ReadFile(root, path)
			all[path] = codeBlock.ReplaceAllString(string(text), "")
			return err
		}
		return nil
	})
	if err != nil || all["README.md"] == "" {
		t.Fatalf("found %d pages, and want README.md among them: %v", len(all), err)
	}
	return all
}

// anchors returns the names that GitHub gives to the headings of a page.
func anchors(text string) (names []string) {
	for _, m := range heading.FindAllStringSubmatch(text, -1) {
		names = append(names, strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-"))
	}
	return names
}

func exists(path string) bool {
	_, err := os.Stat(filepath.Join(repository, path))
	return err == nil
}
