# .github/workflows/rollout.yaml: follows each push to main, and fails if it is rolled back or refused.
name: Rollout
on:
  push: { branches: [main] }
permissions:
  contents: read
jobs:
  wait:
    runs-on: ubuntu-latest
    container:
      image: registry.example.com/serin:0.8.0 # the image that your cluster runs
      options: --user root # GitHub's checkout cannot write as another user
    steps:
      - uses: actions/checkout@v5
        with: { fetch-depth: 0 }
      - run: git config --global --add safe.directory "$PWD"
      - run: serin wait --since ${{ github.event.before }} --timeout 2h || [ $? -eq 5 ] # 5: a newer commit has replaced it
