apiVersion: omnia.altairalabs.ai/v1alpha1
kind: RolloutAnalysis
metadata: {name: a}
spec:
  metrics:
    - name: m
      interval: 1m
      count: 1
      successCondition: result[0] >= 1
      provider:
        conversation:
          tests:
            - vars: {q: a}
              assert: [{type: regex, value: '^(?<n>[\d\s-()\uD83D-\uDBFF]){0,2}?\k<n>\1\b\cJ(?<!a)'}]
            - turns: [{message: a, assert: [{type: regex, value: '(?i)\A\p{L}\u{41}\z'}]}]
