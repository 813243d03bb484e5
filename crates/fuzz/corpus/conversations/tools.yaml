- vars: {q: a}
  assert:
    - {type: 'not-trajectory:tool-used', value: [a, '{{q}}*']}
    - {type: 'trajectory:tool-used', value: {pattern: '?', min: 0, max: 2}}
