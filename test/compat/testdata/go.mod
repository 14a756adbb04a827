// This file makes the folder a module of its own, which keeps the archives of old releases out of the download
// of slim-cp's module.
module github.com/slim-cp/slim-cp/test/compat/testdata
