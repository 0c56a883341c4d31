module meshsync.invalid/meshsync.git/bindings/go

go 1.27
