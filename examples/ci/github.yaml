# .github/workflows/serin.yaml: checks the manifests of each pull request, and shows on the page of
# the run what a merge would do. To preview the release of a followed Deployment too, pass its rendered
# manifests, as docs/guides/ci-pipelines.md shows.
name: Serin
on: pull_request
permissions:
  contents: read
jobs:
  preview:
    runs-on: ubuntu-latest
    container:
      image: registry.example.com/serin:0.8.0 # the image that your cluster runs
      options: --user root # GitHub's checkout cannot write as another user
    steps:
      - uses: actions/checkout@v5
        with: { fetch-depth: 0 } # the preview compares with the target branch
      - run: git config --global --add safe.directory "$PWD"
      - run: serin check --config .serin-values.yaml -o github
      # - run: serin test rollout-tests # if you have scenarios
      - if: ${{ !cancelled() }}
        run: serin preview --config .serin-values.yaml -o markdown --rev "origin/$GITHUB_BASE_REF...HEAD" >> "$GITHUB_STEP_SUMMARY"
