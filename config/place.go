package config

// Place returns where a value was set: the file name with line and column, or the name of the
// environment variable with 0 for both. For an unset key, it returns the position of the nearest
// enclosing key that is set, or the start of the file.
func (f *File) Place(path string) (source string, line, column int) {
	at := f.read.at(path, "")
	return at.Source, at.Line, at.Column
}
