# The fields of a pack.json that PromptKit 1.5 accepts, as named schemas. `pack` is the whole file.
#
# Beside the keywords of CRDs:
#   is:          the value matches exactly one of these named schemas
#   open:        other fields are allowed
#   requiredAny: at least one of these fields is required
#   must:        the pattern in words

pack:
  type: object
  required: [id, name, version, template_engine, prompts]
  properties:
    $schema: &text { type: string }
    id:
      type: string
      maxLength: 100
      pattern: '^[a-z][-a-z0-9]*$'
      must: start with a lower case letter, and consist of lower case letters, digits or '-'
    name: { type: string, minLength: 1, maxLength: 200 }
    version: &version { type: string, format: semver }
    description: { type: string, maxLength: 5000 }
    template_engine: { is: [template engine] }
    prompts: { type: object, minProperties: 1, additionalProperties: { is: [prompt] } }
    fragments: &texts-by-name { type: object, additionalProperties: { type: string } }
    tools: { type: object, additionalProperties: { is: [tool] } }
    skills: { type: array, items: { is: [string, skill file, inline skill] } }
    evals: &evals { type: array, items: { is: [eval] } }
    workflow: { is: [workflow] }
    agents: { is: [agents] }
    compositions: { type: object, additionalProperties: { is: [composition] } }
    metadata: { is: [metadata] }
    compilation: { is: [compilation] }

string: *text
object: &anything { type: object, open: true }
strings: &texts { type: array, items: { type: string } }
word: &word { type: string, minLength: 1 }
flag: &flag { type: boolean }
count: &count { type: integer, minimum: 1 }
number: &number { type: number }
amount: &amount { type: number, minimum: 0 }
share: &share { type: number, minimum: 0, maximum: 1 }
identifier: &identifier
  type: string
  pattern: '^[A-Za-z_][A-Za-z_0-9]*$'
  must: consist of letters, digits or '_', and not start with a digit
media type: &media-type { type: string, pattern: '^[_a-z0-9]+$', must: "consist of lower case letters, digits or '_'" }

template engine:
  type: object
  required: [version, syntax]
  properties:
    version: *text
    syntax: *text
    features: { type: array, items: { type: string, enum: [basic_substitution, conditionals, filters, fragments, loops] } }

metadata:
  type: object
  open: true
  properties:
    domain: *text
    language: { type: string, pattern: '^[a-z][a-z]$', must: "be two lower case letters, such as en" }
    tags: *texts
    cost_estimate: { type: object, open: true, properties: { min_cost_usd: *amount, avg_cost_usd: *amount, max_cost_usd: *amount } }

compilation:
  type: object
  open: true
  required: [compiled_with, created_at, schema]
  properties:
    compiled_with: *text
    # The runtime also accepts a date or a time alone.
    created_at:
      type: string
      pattern: '^(\d{4}-\d\d-\d\d(T\d?\d:\d\d:\d\d([.,]\d+)?(Z|[-+]\d\d:\d\d))?|\d?\d:\d\d:\d\d([.,]\d+)?(Z|[-+]\d\d:\d\d)?)$'
      must: be a time such as 2026-01-31T12:00:00Z
    schema: *text
    source: *text

# Prompts

prompt:
  type: object
  required: [id, name, version, system_template]
  properties:
    id:
      type: string
      pattern: '^[a-z][-_a-z0-9]*$'
      must: start with a lower case letter, and consist of lower case letters, digits, '-' or '_'
    name: *word
    version: *version
    description: *text
    system_template: *word
    variables: { type: array, items: { is: [variable] } }
    parameters: { is: [parameters] }
    tools: *texts
    tool_policy:
      type: object
      properties:
        tool_choice: { type: string, enum: [auto, none, required] }
        max_rounds: *count
        max_tool_calls_per_turn: *count
        blocklist: *texts
    pipeline:
      type: object
      required: [stages]
      properties:
        stages: *texts
        middleware: { type: array, items: { type: object, required: [type], properties: { type: *text, config: *anything } } }
    validators: { type: array, items: { is: [validator] } }
    evals: *evals
    tested_models: { type: array, items: { is: [tested model] } }
    model_overrides: { type: object, additionalProperties: { is: [model override] } }
    media: { is: [media] }

variable:
  type: object
  required: [name, type, required]
  properties:
    name: *identifier
    type: { type: string, enum: [array, boolean, number, object, string] }
    required: *flag
    description: *text
    default: {}
    example: {}
    validation:
      type: object
      properties:
        pattern: *text
        min_length: { type: integer, minimum: 0 }
        max_length: *count
        minimum: *number
        maximum: *number
        enum: { type: array }

parameters:
  type: object
  properties:
    temperature: { type: number, minimum: 0, maximum: 2 }
    max_tokens: *count
    top_p: *share
    top_k: { type: integer, minimum: 1, nullable: true }
    frequency_penalty: &penalty { type: number, minimum: -2, maximum: 2 }
    presence_penalty: *penalty

validator:
  type: object
  required: [type, enabled]
  properties: { type: *word, enabled: *flag, fail_on_violation: *flag, params: *anything }

tested model:
  type: object
  required: [provider, model, date]
  properties:
    provider: *text
    model: *text
    date: { type: string, format: date }
    success_rate: *share
    avg_cost: *amount
    avg_latency_ms: *amount
    avg_tokens: *amount
    notes: *text

model override:
  type: object
  properties:
    system_template: *text
    system_template_prefix: *text
    system_template_suffix: *text
    parameters: { is: [parameters] }

# Tools, skills and evals

tool:
  type: object
  required: [name, description]
  properties:
    name: *identifier
    description: *word
    parameters:
      type: object
      open: true
      required: [type, properties]
      properties:
        type: { type: string, enum: [object] }
        properties: { type: object, additionalProperties: *anything }
        required: *texts

skill file: { type: object, required: [path], properties: { path: *text, preload: *flag } }

inline skill:
  type: object
  required: [name, description, instructions]
  properties: { name: *word, description: *word, instructions: *word }

eval:
  type: object
  required: [id, type, trigger]
  properties:
    id: *word
    type: *word
    trigger: { type: string, enum: [every_turn, on_session_complete, sample_sessions, sample_turns] }
    description: *text
    enabled: *flag
    sample_percentage: { type: number, minimum: 0, maximum: 100 }
    params: *anything
    metric:
      type: object
      open: true
      required: [name, type]
      properties:
        name: { type: string, pattern: '^[A-Za-z_:][A-Za-z_:0-9]*$', must: be the name of a Prometheus metric }
        type: { type: string, enum: [boolean, counter, gauge, histogram] }
        range: { type: object, open: true, properties: { min: *number, max: *number } }

# Media

media:
  type: object
  required: [enabled]
  properties:
    enabled: *flag
    supported_types: { type: array, items: *media-type }
    image: { is: [image] }
    audio: { is: [audio] }
    video: { is: [video] }
    document: { is: [document] }
    examples: { type: array, items: { is: [media example] } }
  additionalProperties: { is: [image, audio, video, document, other media] }

image:
  type: object
  properties:
    allowed_formats: { type: array, items: { type: string, enum: [bmp, gif, jpeg, jpg, png, webp] } }
    max_size_mb: *count
    max_images_per_msg: *count
    default_detail: &detail { type: string, enum: [auto, high, low] }
    require_caption: *flag

audio:
  type: object
  properties:
    allowed_formats: { type: array, items: { type: string, enum: [aac, flac, m4a, mp3, ogg, opus, wav] } }
    max_size_mb: *count
    max_duration_sec: *count
    require_metadata: *flag

video:
  type: object
  properties:
    allowed_formats: { type: array, items: { type: string, enum: [avi, mkv, mov, mp4, webm] } }
    max_size_mb: *count
    max_duration_sec: *count
    require_metadata: *flag

document:
  type: object
  properties:
    allowed_formats: *texts
    max_size_mb: *count
    max_pages: *count
    extraction_mode: { type: string, enum: [raw, structured, text] }
    require_metadata: *flag

other media:
  type: object
  open: true
  properties: { allowed_formats: *texts, max_size_mb: *count, require_metadata: *flag, validation_params: *anything }

media example:
  type: object
  required: [name, role, parts]
  properties:
    name: *text
    description: *text
    role: { type: string, enum: [assistant, system, user] }
    parts: { type: array, minItems: 1, items: { is: [message part] } }

message part:
  type: object
  required: [type]
  properties:
    type: *media-type
    text: *text
    media:
      type: object
      required: [mime_type]
      properties:
        mime_type: *text
        url: { type: string, pattern: '^[A-Za-z][-+.A-Za-z0-9]*:[^\\]*$', must: "be a URL such as https://example.com/a.png" }
        file_path: *text
        base64: *text
        caption: *text
        detail: *detail

# Workflows, and packs with several agents

workflow:
  type: object
  required: [version, entry, states]
  properties:
    version: *count
    entry: *text
    states: { type: object, minProperties: 1, additionalProperties: { is: [state] } }
    engine: *anything

# `workflow.rs` knows which fields a state requires.
state:
  type: object
  properties:
    description: *text
    orchestration: { type: string, enum: [composition, external, hybrid, internal] }
    prompt_task: *text
    composition: *text
    on_event: *texts-by-name
    terminal: *flag
    max_visits: *count
    on_max_visits: *text
    persistence: { type: string, enum: [persistent, transient] }
    skills: *text
    artifacts: { type: object, additionalProperties: { is: [artifact] } }

artifact:
  type: object
  required: [type]
  properties: { type: *text, description: *text, mode: { type: string, enum: [append, replace] } }

agents:
  type: object
  required: [entry, members]
  properties:
    entry: *text
    members:
      type: object
      minProperties: 1
      additionalProperties:
        type: object
        properties: { description: *text, tags: *texts, state: *text, input_modes: *texts, output_modes: *texts }

# Compositions

composition:
  type: object
  required: [version, steps]
  properties:
    version: { type: integer, enum: [1] }
    description: *text
    steps: { type: array, minItems: 1, items: { is: [step] } }
    input_schema: *text
    output_schema: *text
    output: *text
    engine: *anything

step:
  type: object
  open: true
  required: [id, kind]
  is: [prompt step, agent step, tool step, branch step, parallel step]
  properties:
    id: *identifier
    kind: { type: string, enum: [prompt, agent, tool, branch, parallel] }
    description: *text
    depends_on: *texts
    modifiers:
      type: object
      open: true
      properties: { eval: *texts, retry: { type: object, open: true, properties: { max_attempts: *count } } }

prompt step:
  open: true
  required: [prompt_task]
  properties: { kind: { enum: [prompt] }, prompt_task: *text, input: { is: [string, object] }, output_schema: *text }

agent step:
  open: true
  required: [prompt_task, termination]
  properties:
    kind: { enum: [agent] }
    prompt_task: *text
    input: { is: [string, object] }
    output_schema: *text
    tools: *texts
    termination:
      type: object
      open: true
      requiredAny: [max_steps, tool_called]
      properties: { max_steps: *count, tool_called: *text }

tool step:
  open: true
  required: [tool]
  properties: { kind: { enum: [tool] }, tool: *text, args: *anything }

branch step:
  open: true
  required: [predicate, then]
  properties: { kind: { enum: [branch] }, predicate: { is: [predicate] }, then: *text, else: *text }

parallel step:
  open: true
  required: [branches, reduce]
  properties:
    kind: { enum: [parallel] }
    branches: { type: array, minItems: 2, items: { is: [step] } }
    reduce: { type: object, open: true, required: [strategy, into], properties: { strategy: *text, into: *text } }

predicate: { type: object, open: true, is: [comparison, exists, all_of, any_of, not] }

comparison:
  open: true
  required: [path, op, value]
  properties:
    path: *text
    op: { type: string, enum: [equals, not_equals, in, not_in, less_than, less_than_or_equals, greater_than, greater_than_or_equals] }
    value: {}

exists: { open: true, required: [path, exists], properties: { path: *text, exists: *flag } }
all_of: { open: true, required: [all_of], properties: { all_of: &predicates { type: array, items: { is: [predicate] } } } }
any_of: { open: true, required: [any_of], properties: { any_of: *predicates } }
not: { open: true, required: [not], properties: { not: { is: [predicate] } } }
