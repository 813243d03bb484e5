# .github/workflows/serin-answers.yaml: tests the answers of each pull request in a temporary pod.
# The pod gets the Secrets of its namespace, so use a staging namespace in which the app runs.
# The image has no credential plugin for EKS or GKE, so use a ServiceAccount token: see docs/reference/command-details.md.
name: Answers
on:
  pull_request:
    paths: [apps/bot/**, serin/**]
permissions:
  contents: read
jobs:
  answers:
    if: github.event.pull_request.head.repo.full_name == github.repository # not for forks
    runs-on: ubuntu-latest
    container:
      image: registry.example.com/serin:0.8.0 # it also has Helm and kustomize
      options: --user root # GitHub's checkout cannot write as another user
    steps:
      - uses: actions/checkout@v5
      - env:
          KUBECONFIG: /tmp/kubeconfig
          STAGING_KUBECONFIG: ${{ secrets.STAGING_KUBECONFIG }}
        run: |
          printenv STAGING_KUBECONFIG > "$KUBECONFIG"
          helm template bot apps/bot -n staging | serin eval bot-smoke -n staging --rendered - --yes --report answers.html -o junit > answers.xml
      - if: ${{ !cancelled() }}
        uses: actions/upload-artifact@v4
        with: { name: answers, path: answers.* }
