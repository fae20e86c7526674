mkdir -p cache/blobs cache/snapshots/abc123
echo '{"layers": 2}' > cache/blobs/f00d
ln -s ../../blobs/f00d cache/snapshots/abc123/config.json
