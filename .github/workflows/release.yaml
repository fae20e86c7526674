# For a tag such as v0.2.0, publishes the images of daemon and pod agent, and the Helm chart that names them.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
  packages: write
jobs:
  publish:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4.2.2
      - uses: actions/setup-node@v4.4.0
        with: {node-version: 24.21.0}
      - uses: actions/setup-go@v5.5.0
        with: {go-version-file: agent/go.mod}
      - uses: docker/setup-buildx-action@v3.11.1
      - run: npm ci --ignore-scripts
      - run: node scripts/stage.ts
      - name: Push the images and the chart
        env:
          TOKEN: ${{ secrets.GITHUB_TOKEN }}
        run: |
          registry="ghcr.io/${GITHUB_REPOSITORY,,}" version="${GITHUB_REF_NAME#v}"
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$TOKEN"
          helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$TOKEN"
          images=()
          for name in node agent; do
            docker buildx build --platform linux/amd64,linux/arm64 --push --tag "$registry/$name:$version" \
              --file "deploy/$name.Containerfile" --metadata-file "dist/$name.json" "dist/stage/$name"
            images+=("$registry/$name@$(jq -r '."containerimage.digest"' "dist/$name.json")")
          done
          node scripts/chart.ts dist/chart "${images[@]}"
          helm package dist/chart --version "$version" --app-version "$version" --destination dist
          helm push "dist/dekuper-$version.tgz" "oci://$registry/charts"
