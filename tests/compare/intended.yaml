# Intended differences from the last release. README.md describes the fields.
- why: The YAML library lists the expected fields in other words.
  note: If `serin test` fails on a recorded timeline
  kind: scenario
  old: '.*unknown field `\w+`, expected one of reason, windows'
  new: '.*unknown field `\w+`, expected `reason` or `windows`'
- why: An agent without an analysis is not guarded.
  note: is false for an agent without an analysis
  kind: cluster
  place: &guarded 'status\.conditions\.Guarded$'
  old: &was_guarded '"True \(Following\)"|\(absent\)'
  new: &no_analysis '"False \(NoAnalysis\)"'
- why: The same after an upgrade.
  note: is false for an agent without an analysis
  kind: upgrade
  place: *guarded
  old: *was_guarded
  new: *no_analysis
- why: An installation marks the objects that it applies.
  note: keep to their own objects and status branch
  kind: cluster
  place: &installation 'metadata\.annotations\.serin\.dev/installation$'
  old: '\(absent\)'
  new: '"default/serin"'
- why: The same after an upgrade.
  note: keep to their own objects and status branch
  kind: upgrade
  place: *installation
  old: '\(absent\)'
  new: '"default/serin"'
- why: Stable names itself in its tracking ID, so that Argo CD still sees an emptied Application as empty.
  unnoticed: Argo CD shows stable in the same Application, and does not prune it.
  kind: cluster
  place: &tracking '^(\S+ )?Deployment/bot-(stable|canary)\.metadata\.annotations\.argocd\.argoproj\.io/tracking-id$'
  old: &of_original '".*/bot"'
  new: &of_itself '".*/bot-(stable|canary)"'
- why: The same after an upgrade.
  unnoticed: Argo CD shows stable in the same Application, and does not prune it.
  kind: upgrade
  place: *tracking
  old: *of_original
  new: *of_itself
- why: With the preset, the Istio sidecar of a generated pod drains for its grace period.
  unnoticed: Running pods get the annotation only with their next change.
  kind: cluster
  input: ^generated
  place: 'annotations\.proxy\.istio\.io/config$'
  old: '\(absent\)'
  new: '"terminationDrainDuration: \d+s\\n"'
- why: That annotation is pending on the Deployments of a running generated agent.
  unnoticed: Running pods get the annotation only with their next change.
  kind: upgrade
  place: '^generated Deployment/bot(-canary)?\.metadata\.annotations\.serin\.dev/pending-template$'
  old: '\(absent\)'
  new: '"[0-9a-f]+"'
- why: The status branch records the identity of its installation.
  note: keep to their own objects and status branch
  kind: upgrade
  place: ^refs/heads/serin/status/
  old: '[0-9a-f]{40}'
  new: '[0-9a-f]{40}'
- why: Cases are repeated on both versions by default, so a failure has other words, and can wait for stable.
  note: If `serin test` fails on a recorded timeline
  kind: scenario
  old: '.*'
  new: 'status: .*analysis smoke: .*\(passed \d+ of \d+, stable \d+ of \d+\).*'
  diverges: true
- why: A followed agent has the release check by default.
  note: If `serin test` fails on a recorded timeline
  kind: scenario
  old: '.*'
  new: 'status: .*testing the running release'
  diverges: true
- why: With `confirm`, stable is tested again after a rollback.
  note: If `serin test` fails on a recorded timeline
  kind: scenario
  old: '.*'
  new: 'status: .*; testing stable after the rollback'
  diverges: true
- why: With the release check, a release waits for a fetch while git is unreachable, in case a commit explains it.
  note: If `serin test` fails on a recorded timeline
  kind: scenario
  input: followed .*release_in_outage
  place: '^at \S+ and \S+$'
  old: &first_step 'status: step 1: setWeight 0: waiting for 1 available pod of the candidate'
  new: *first_step
  diverges: true
- why: Responses are compared by default, so a report has their changes, and a preview names a smaller gap.
  note: each case also goes to stable
  kind: example
  input: ^serin (eval|preview)
  place: '^stdout\.(metrics\[0\]\.changes\.|agents\[0\]\.gaps$)'
  old: '\(absent\)|.*so any answer that meets the assertions passes.*'
  new: '\d+|TIME|.*so a wrong answer passes unless an assertion catches it.*'
- why: Generated files have no line that only turns a default on.
  unnoticed: These values are now the defaults.
  kind: example
  input: ^serin init
  place: '\.(enforceSchema|uninstallCheck|neighbours|statefulSets|preset|checkRelease|confirm|compareResponses)$'
  old: 'true|"safe"'
  new: '\(absent\)'
- why: A source names its namespaces.
  note: A source reaches only its `defaultNamespace` and its `namespaces`
  kind: example
  input: ^serin init
  place: 'sources\[0\]\.namespaces\[0\]$'
  old: '\(absent\)'
  new: '"shop"'
- why: A return to any listed release needs no rollout.
  note: to any of the last 50 releases that stable has run needs no rollout
  kind: scenario
  input: edit-while-stable-is-broken
  place: '^at \S+ and \S+$'
  old: 'status: step 1: setWeight 25'
  new: 'available pods: stable 4 x 1.2.0'
  diverges: true
- why: With the preset, a control runs before the rollback.
  note: If `serin test` fails on a recorded timeline
  kind: scenario
  old: 'Serin pushes: roll back .*|status: auto-rollback: .*'
  new: 'status: .*waiting for a new pod of stable to pass before the rollback.*|the Service selects only stable|available pods: .*'
  diverges: true
- why: A release that waits for an outside fault is held.
  note: If `serin test` fails on a recorded timeline
  kind: scenario
  old: '\(absent\)'
  new: 'status: step \d+: [^:]*: held: .*'
- why: A read of the logs wakes an agent that backs off after an outage of the API server.
  unnoticed: The rollout goes on a few seconds earlier.
  kind: scenario
  input: recombined followed
  place: '^at 0:04:03 and 0:03:53$'
  old: &first_pod 'available pods: stable 3 x .*, candidate 1 x .*'
  new: *first_pod
  diverges: true
- why: The stable pods of an app that leaves end in steps, so that its own pods are not overloaded.
  note: If `serin test` fails on a recorded timeline
  kind: scenario
  input: followed-leaves
  old: 'status: AgentRuntime shop/bot not found'
  new: 'status: being deleted: .*'
  diverges: true
- why: The message about a rejected push names the next step.
  note: If `serin test` fails on a recorded timeline
  kind: scenario
  old: '.* rejected the push to .*'
  new: '.* rejected the push to .*; allow that push, or configure pull requests.*'
