# Intended differences, under the last release that has the old behaviour. README.md describes the fields.
0.5.0:
  # Responses
  - why: A graph node can have any name, and a tuple can end with metadata, so neither must hide the answer.
    note: Text in some graph nodes, tuples and typed JSON was an empty answer
    kind: response
    input: ' (graph|tuples) '
    old: 'failed \(empty answer\)'
    new: '(passed|failed \(.*\)): <answer>'
  - why: The label or metadata of a tuple, such as the name of a node, is not the answer.
    note: Text in some graph nodes, tuples and typed JSON was an empty answer
    kind: response
    input: ' tuples '
    old: '(passed|failed \(.*\)): .*(tools|agent|model|respond|generate|chatbot|answer_question).*'
    new: '(passed|failed \(.*\)): <answer>'
  - why: A tuple with only metadata has no text to grade.
    note: A case failed if Serin found no text, or the wrong text, in the data of both versions
    kind: response
    input: ' tuples .*no-answer'
    old: '(passed|failed \(.*\)): [a-z_]+'
    new: 'error \(names answerPath\)'
  - why: Serin read only the other nodes of a graph, and missed the answer in a node with a name such as `model`.
    note: Text in some graph nodes, tuples and typed JSON was an empty answer
    kind: response
    input: ' graph node=(model|call_model|answer_question|llm_with_tools) '
    old: '(passed|failed \(.*\)): <aside>'
    new: '(passed|failed \(.*\)): (<aside><answer>|<answer><aside>|<answer>)'
  - why: If the answering node has no field that Serin reads, the message of another node is the only text.
    note: Text in some graph nodes, tuples and typed JSON was an empty answer
    kind: response
    input: ' graph node=(model|call_model|answer_question|llm_with_tools) inner='
    old: 'failed \(empty answer\)'
    new: '(passed|failed \(.*\)): (<aside>)+'
  - why: Progress messages are the answer if neither version has another text.
    note: Text only in `progress` events or an A2A status was an empty answer
    kind: response
    input: ' typed .*(type|aside)=progress'
    old: 'failed \(empty answer\)'
    new: '(passed|failed \(.*\)): (<answer>|<aside>|<aside><answer>|<answer><aside>)'
  - why: If Serin finds no text in the data of either version, it may have missed it. That must not revert a release.
    note: A case failed if Serin found no text, or the wrong text, in the data of both versions
    kind: response
    input: '^responses/(?!.* path$)'
    old: 'failed \(empty answer\)'
    new: 'error \(names answerPath\)'
  - why: If the other data of both versions would pass, Serin may have graded the wrong text.
    note: A case failed if Serin found no text, or the wrong text, in the data of both versions
    kind: response
    input: '^responses/(?!.* path$)'
    old: 'failed \((icontains|equals) .*\): .+'
    new: 'error \(names answerPath\)'
  - why: Plain text can be valid JSON by chance, such as a citation.
    note: A piece of plain text that is also JSON
    kind: response
    input: ' plain .*(within|last)=\[[^]]'
    old: '(passed|failed \(.*\))(: [^[]*)?'
    new: '(passed|failed \(.*\)): .*\[(1|2, 3|"a")\].*'

  # Timelines of a followed Deployment
  - why: A revert keeps the commits that have passed the failed step.
    note: it keeps those that have passed the failed step
    kind: scenario
    input: &several-commits ' followed .*(release.*release|two_commits)'
    old: 'Serin pushes: roll back shop/bot to .*|\+ +PROMPT: .*'
    new: 'Serin pushes: roll back shop/bot to .*|\+ +PROMPT: Answer in \d+ sentences\.'
    diverges: true
  - why: If no test tells several commits apart, a person chooses which one to revert.
    note: some reverts wait for you
    kind: scenario
    input: *several-commits
    old: 'Serin pushes: roll back shop/bot to .*'
    new: 'status: auto-rollback: .*; the rollback is not in git yet: any of the commits .* may be the cause, .*'
    diverges: true
  - why: A reverted candidate loses its traffic before the tool deploys the revert.
    note: A reverted candidate kept its traffic until your tool deployed the revert
    kind: scenario
    input: ' followed .* revert'
    old: '\(absent\)|status: (step \d|auto-rollback): .*'
    new: 'status: roll(ed|ing) back: the version was removed from the manifest; waiting for your deployment tool .*|available pods: stable \d x \S+ \(\S+\)'
    diverges: true
  - why: A failed candidate keeps serving while stable gives no answer.
    note: A failed candidate was rolled back to a broken stable version
    kind: scenario
    input: ' followed .* stable_fails'
    old: 'Serin pushes: roll back shop/bot to .*'
    new: 'available pods: candidate .*|status: step 2: analysis smoke: failed, and not rolled back: .*'
    diverges: true

  # Files that `serin init` writes
  - why: A pause without a live metric only delays the release.
    note: "`serin init` wrote a pause of ten minutes"
    kind: example
    input: ^serin init
    place: \.pause\.duration$
    old: '"10m"'
    new: '"1m"'
  - why: "`serin init` turns on the new opt-in checks, and the permission that they need."
    unnoticed: The command writes new files, and existing manifests keep their behaviour.
    kind: example
    input: ^serin init
    place: \.(conversation\.confirm|follow\.checkRelease|rbac\.statefulSets)$
    old: \(absent\)
    new: "true"

  # Objects
  - why: Argo CD shows stable's pods and health if stable has the tracking id or label of the Deployment.
    note: Argo CD showed no pods, and stable outlived a deleted Application
    kind: cluster
    input: ^argo-cd
    place: ^Deployment/bot-stable\.metadata\.(annotations\.argocd\.argoproj\.io/tracking-id|labels\.app\.kubernetes\.io/instance)$
    old: \(absent\)
    new: '"bot(:apps/Deployment:argo-cd/bot)?"'
  - why: Argo CD shows the candidate below the Deployment, if that is its second owner.
    note: Argo CD showed no pods, and stable outlived a deleted Application
    kind: cluster
    input: ^argo-cd
    place: ^Deployment/bot-canary\.metadata\.ownerReferences\[1\]\.(apiVersion|kind|name|uid)$
    old: \(absent\)
    new: '"(apps/v1|Deployment|bot|UID)"'
  - why: Admission policies can require the app's labels on all objects.
    unnoticed: The values differ from the app's, so no selector of the app matches these objects.
    kind: cluster
    place: \.metadata\.labels\.app\.kubernetes\.io/(instance|managed-by)$
    old: \(absent\)
    new: '"(bot-serin|omnia-operator)"'

0.6.0:
  - why: A thought or a query of a graph is no part of the answer.
    note: The text of a graph node such as `reasoning` joined the answer
    kind: response
    input: ' graph .*inner='
    old: '(passed|failed \(.*\)): .*<aside>.*'
    new: '(passed|failed \(.*\)): (<aside>)?<answer>(<aside>)?'
  - why: Of two other nodes, the one that is named like metadata no longer counts.
    note: The text of a graph node such as `reasoning` joined the answer
    kind: response
    input: ' graph .*inner=.* inner='
    old: '(passed|failed \(.*\)): <aside><aside>'
    new: '(passed|failed \(.*\)): <aside>'
  - why: Both versions fail on their answer, and would pass on a thought. Serin may then have graded the wrong text.
    note: The text of a graph node such as `reasoning` joined the answer
    kind: response
    input: ' graph .*inner='
    old: 'passed: ((<aside>)+<answer>(<aside>)*|<answer>(<aside>)+)'
    new: 'error \(names answerPath\)'
  - why: An empty answer must not pass on the text of another node.
    note: The text of a graph node such as `reasoning` joined the answer
    kind: response
    input: ' graph .*inner=.* no-answer'
    old: '(passed|failed \(.*\)): (<aside>)+'
    new: 'error \(names answerPath\)|(passed|failed \(.*\)): <aside>'
  - why: An empty list or object that does not continue a sentence is no text.
    note: A `[]` or `{}` after plain text joined the answer
    kind: response
    input: ' plain .*(within|last)=(\[\]|\{\})'
    old: '(passed|failed \(.*\)): .*(\[\]|\{\}).*'
    new: '(passed|failed \(.*\)): .+'
  - why: Without the empty list, the stream has other data that would pass, so Serin may have graded the wrong text.
    note: A `[]` or `{}` after plain text joined the answer
    kind: response
    input: ' plain .*(within|last)=(\[\]|\{\}).* aside='
    old: 'failed \(.*\): .*(\[\]|\{\}).*'
    new: 'error \(names answerPath\)'
  - why: Without Argo CD, the team's selector must not include stable.
    note: Stable got the label `app.kubernetes.io/instance` of any Deployment
    kind: cluster
    input: ^kubectl
    place: ^Deployment/bot-stable\.metadata\.labels\.app\.kubernetes\.io/instance$
    old: '"bot"'
    new: '"bot-serin"'
  - why: Only Argo CD needs the Deployment as the candidate's second owner.
    unnoticed: The agent remains the candidate's controller, and Serin deletes the candidate as before.
    kind: cluster
    input: ^kubectl
    place: ^Deployment/bot-canary\.metadata\.ownerReferences\[1\]\.(apiVersion|kind|name|uid)$
    old: '"(apps/v1|Deployment|bot|UID)"'
    new: \(absent\)
  - why: A newer release replaces a rollback in which stable gets no pod.
    note: A promotion or a rollback without pods kept a newer release from starting
    kind: scenario
    input: ' followed .*stable_fails'
    old: 'status: replaced by a newer release: waiting for 1 ready pod of stable; .*'
    new: 'status: step 1: .*; pods of an earlier candidate serve until others do.*'
    diverges: true
  - why: The proposed revert keeps the commits that have not failed.
    note: A proposed revert also undid the commits that had followed a rejected one
    kind: scenario
    input: ' followed '
    old: 'status: .* has already failed by itself, so you may not need to revert all of .*'
    new: 'status: .* has already failed by itself, so the revert keeps .*'
  - why: "`serin init` lets a new source accept a renamed ServiceAccount."
    unnoticed: The command writes new files, and existing sources keep their lists.
    kind: example
    input: ^serin init
    place: \.serviceAccounts\[0\]$
    old: \(absent\)
    new: '"FromFollowedDeployment"'
  - why: "`serin init` writes a test that compares the responses to general messages."
    unnoticed: The command writes new files, and existing tests keep their cases.
    kind: example
    input: ^serin init
    place: \.conversation\.(compareResponses|tests\[\d+\]\..*)$
    old: '\(absent\)|"answers at all"|"regex"|"\\\\S"'
    new: '.*'

0.7.0:
  - why: The YAML library lists the expected fields in other words.
    note: on one that quotes an invalid freeze file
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
    note: on one with test conversations or a followed Deployment
    kind: scenario
    old: '.*'
    new: 'status: .*analysis smoke: .*\(passed \d+ of \d+, stable \d+ of \d+\).*'
    diverges: true
  - why: A followed agent has the release check by default.
    note: on one with test conversations or a followed Deployment
    kind: scenario
    old: '.*'
    new: 'status: .*testing the running release'
    diverges: true
  - why: With `confirm`, stable is tested again after a rollback.
    note: on one with test conversations or a followed Deployment
    kind: scenario
    old: '.*'
    new: 'status: .*; testing stable after the rollback'
    diverges: true
  - why: With the release check, a release waits for a fetch while git is unreachable, in case a commit explains it.
    note: on one with test conversations or a followed Deployment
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
    note: on one with a rollback or a hold under the preset
    kind: scenario
    old: 'Serin pushes: roll back .*|status: auto-rollback: .*'
    new: 'status: .*waiting for a new pod of stable to pass before the rollback.*|the Service selects only stable|available pods: .*'
    diverges: true
  - why: A release that waits for an outside fault is held.
    note: on one with a rollback or a hold under the preset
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
    note: on one with test conversations or a followed Deployment
    kind: scenario
    input: followed-leaves
    old: 'status: AgentRuntime shop/bot not found'
    new: 'status: being deleted: .*'
    diverges: true
