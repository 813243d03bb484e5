a: tRue
b: 0X1F
c: 0777
d: .inf
e: 1e400
f: 12:30
g: !!binary aGk=
h: ~
