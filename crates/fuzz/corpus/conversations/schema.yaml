- vars: {q: a}
  assert: [{type: contains-json, value: {items: {$ref: '#/definitions/a'}, definitions: {a: {pattern: '^a', format: date}}}}]
