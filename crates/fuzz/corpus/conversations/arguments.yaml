- required: true
  turns:
    - message: a
      assert:
        - {type: 'trajectory:tool-args-match', value: {name: a, args: {b: [1]}, mode: exact, ignore: c, defaults: {d: 1}}}
        - {type: 'trajectory:tool-sequence', value: {steps: [a, {name: b}]}}
