# .gitlab-ci.yml: checks the manifests of each merge request, and keeps the preview of the merge as an
# artifact. To preview the release of a followed Deployment too, pass its rendered manifests, as
# docs/guides/ci-pipelines.md shows.
preview:
  image:
    name: registry.example.com/serin:0.8.0 # the image that your cluster runs
    entrypoint: [""]
  rules:
    - if: $CI_PIPELINE_SOURCE == "merge_request_event"
  variables:
    GIT_DEPTH: 0 # the preview compares with the target branch
    HOME: /tmp # for the configuration of git
  script:
    - git config --global --add safe.directory "$CI_PROJECT_DIR" # GitLab clones as another user
    - serin preview --config .serin-values.yaml -o markdown --rev "origin/$CI_MERGE_REQUEST_TARGET_BRANCH_NAME...HEAD" > preview.md
    - serin check --config .serin-values.yaml
    # - serin test -o junit rollout-tests > scenarios.xml # if you have scenarios
  artifacts:
    when: always
    paths: [preview.md]
    expose_as: Preview
    # reports: { junit: scenarios.xml }

# Tests the answers in a temporary pod. The pod gets the Secrets of its namespace, so use a staging namespace
# in which the app runs. Set KUBECONFIG as a variable of the type File.
# The image has no credential plugin for EKS or GKE, so use a ServiceAccount token: see docs/reference/command-details.md.
answers:
  image: !reference [preview, image]
  rules:
    - if: $CI_PIPELINE_SOURCE == "merge_request_event" && $CI_MERGE_REQUEST_SOURCE_PROJECT_ID == $CI_PROJECT_ID && $KUBECONFIG
  variables: { HOME: /tmp }
  script:
    - helm template bot apps/bot -n staging | serin eval bot-smoke -n staging --rendered - --yes --report answers.html -o junit > answers.xml
  artifacts:
    when: always
    paths: [answers.html]
    reports: { junit: answers.xml }

# After the merge: fails if the commit is rolled back or refused. A newer commit may replace it.
rollout:
  image: !reference [preview, image]
  rules:
    - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH && $CI_PIPELINE_SOURCE == "push"
  variables: !reference [preview, variables]
  script:
    - git config --global --add safe.directory "$CI_PROJECT_DIR"
    - serin wait --since "$CI_COMMIT_BEFORE_SHA" --timeout 50m
  allow_failure: { exit_codes: [5] }
