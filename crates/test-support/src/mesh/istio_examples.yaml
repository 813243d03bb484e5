# Routing objects, requests, and where the requests go.
#
# The results are those in the documentation of Istio:
# https://istio.io/latest/docs/reference/config/networking/virtual-service/
# https://istio.io/latest/docs/reference/config/networking/destination-rule/
#
# `pods` has the share of each pod in percent. `received` has headers that the pod gets, `returned` those that the client
# gets. A header with the value null must be missing. `onePod`: the same pod answers all requests.

services:
  - metadata: {name: reviews, namespace: shop}
    spec: {selector: {app: reviews}}
  - metadata: {name: ratings, namespace: shop}
    spec: {selector: {app: ratings}}

pods:
  v1-a: {app: reviews, version: v1}
  v1-b: {app: reviews, version: v1}
  v2: {app: reviews, version: v2}
  ratings: {app: ratings, version: v1}

# Has the subset v3, which has no pods.
destinationRule: &subsets
  kind: DestinationRule
  metadata: {name: reviews, namespace: shop}
  spec:
    host: reviews
    subsets:
      - {name: v1, labels: {version: v1}}
      - {name: v2, labels: {version: v2}}
      - {name: v3, labels: {version: v3}}

examples:
  - name: without a VirtualService, all pods get the same share
    objects: [*subsets]
    requests:
      - {pods: {v1-a: 33, v1-b: 33, v2: 33}}

  - name: weights split the requests between subsets
    objects:
      - *subsets
      - kind: VirtualService
        metadata: {name: reviews, namespace: shop}
        spec:
          hosts: [reviews]
          http:
            - route:
                - {destination: {host: reviews, subset: v2}, weight: 25}
                - {destination: {host: reviews, subset: v1}, weight: 75}
    requests:
      - {pods: {v1-a: 37, v1-b: 37, v2: 25}}
      - {to: ratings, pods: {ratings: 100}}

  - name: a destination with the weight 0 gets nothing, not even if it has no pods
    objects:
      - *subsets
      - kind: VirtualService
        metadata: {name: reviews, namespace: shop}
        spec:
          hosts: [reviews.shop.svc.cluster.local]
          http:
            - route:
                - {destination: {host: reviews.shop.svc.cluster.local, subset: v2}, weight: 100}
                - {destination: {host: reviews.shop.svc.cluster.local, subset: v3}, weight: 0}
    requests:
      - {pods: {v2: 100}}

  - name: a subset without pods and an undefined subset cannot answer
    objects:
      - *subsets
      - kind: VirtualService
        metadata: {name: reviews, namespace: shop}
        spec:
          hosts: [reviews]
          http:
            - match: [{uri: {exact: /undefined}}]
              route: [{destination: {host: reviews, subset: v4}}]
            - route: [{destination: {host: reviews, subset: v3}}]
    requests:
      - {status: 503}
      - {path: /undefined, status: 503}

  - name: the first route with a match gets the request
    objects:
      - *subsets
      - kind: VirtualService
        metadata: {name: reviews, namespace: shop}
        spec:
          hosts: [reviews]
          http:
            - name: testers
              match:
                # All parts of an item have to match.
                - uri: {prefix: /api}
                  headers: {end-user: {exact: jason}}
                # One matching item is enough.
                - headers: {x-test: {}}
                - headers: {cookie: {regex: "^(.*; )?user=test.*$"}}
              route: [{destination: {host: reviews, subset: v2}}]
            - name: stars
              match: [{uri: {prefix: /stars}}]
              route: [{destination: {host: ratings}}]
            - name: exactly one path
              match: [{uri: {exact: /old}}]
              route: [{destination: {host: reviews, subset: v3}}]
            - name: others
              match: [{uri: {prefix: /api}}]
              route: [{destination: {host: reviews, subset: v1}}]
    requests:
      - {path: /api/list, headers: {end-user: jason}, pods: {v2: 100}}
      - {path: /api/list, headers: {end-user: jasmin}, pods: {v1-a: 50, v1-b: 50}}
      - {path: /stars, headers: {end-user: jason}, pods: {ratings: 100}}
      - {path: /stars, headers: {x-test: anything}, pods: {v2: 100}}
      - {path: /stars/5, pods: {ratings: 100}}
      - {path: /stars, headers: {cookie: a=b; user=tester}, pods: {v2: 100}}
      - {path: /old, status: 503}
      - {path: /old/er, status: 404}

  - name: headers are changed for a route or for a destination
    objects:
      - *subsets
      - kind: VirtualService
        metadata: {name: reviews, namespace: shop}
        spec:
          hosts: [reviews]
          http:
            - match: [{uri: {exact: /v1}}]
              route:
                - destination: {host: reviews, subset: v1}
                  headers: {request: {set: {variant: stable}}}
            - headers:
                request:
                  set: {route: rollout}
                  remove: [secret]
              route:
                - destination: {host: reviews, subset: v2}
                  headers:
                    request:
                      set: {variant: candidate}
                      add: {tags: new}
                    response:
                      set: {served-by: v2}
    requests:
      - headers: {variant: forged, tags: old, secret: a}
        pods: {v2: 100}
        received: {variant: candidate, tags: "old,new", route: rollout, secret: null}
        returned: {served-by: v2}
      - path: /v1
        headers: {variant: forged}
        pods: {v1-a: 50, v1-b: 50}
        received: {variant: stable, route: null}
        returned: {served-by: null}

  - name: routes that are only for a gateway do not change requests in the mesh
    objects:
      - *subsets
      - kind: VirtualService
        metadata: {name: reviews, namespace: shop}
        spec:
          hosts: [reviews]
          gateways: [ingress]
          http: [{route: [{destination: {host: reviews, subset: v2}}]}]
    requests:
      - {pods: {v1-a: 33, v1-b: 33, v2: 33}}

  - name: a consistent hash chooses the pod, but not the destination
    objects:
      - kind: DestinationRule
        metadata: {name: reviews, namespace: shop}
        spec:
          host: reviews
          trafficPolicy: {loadBalancer: {consistentHash: {httpHeaderName: x-user}}}
          subsets:
            - {name: v1, labels: {version: v1}}
            - {name: v2, labels: {version: v2}}
      - kind: VirtualService
        metadata: {name: reviews, namespace: shop}
        spec:
          hosts: [reviews]
          http:
            - match: [{uri: {exact: /v1}}]
              route: [{destination: {host: reviews, subset: v1}}]
            - route:
                - {destination: {host: reviews, subset: v2}, weight: 50}
                - {destination: {host: ratings}, weight: 50}
    requests:
      - {path: /v1, headers: {x-user: ann}, onePod: true}
      - {path: /v1, headers: {x-user: bob}, onePod: true}
      - {headers: {x-user: ann}, pods: {v2: 50, ratings: 50}}

  - name: a rule in the namespace of the caller hides the subsets
    caller: {namespace: web}
    objects:
      - *subsets
      - {kind: DestinationRule, metadata: {name: all, namespace: web}, spec: {host: "*.svc.cluster.local"}}
      - &only-v2
        kind: VirtualService
        metadata: {name: reviews, namespace: shop}
        spec: {hosts: [reviews], http: [{route: [{destination: {host: reviews, subset: v2}}]}]}
    requests:
      - {status: 503}
      - {to: ratings, pods: {ratings: 100}}

  - name: the oldest subset of a name stays
    objects:
      - {kind: DestinationRule, metadata: {name: old, namespace: shop}, spec: {host: reviews, subsets: [{name: v2, labels: {version: v1}}]}}
      - *subsets
      - *only-v2
    requests:
      - {pods: {v1-a: 50, v1-b: 50}}

  - name: a gateway ignores the routes for sidecars
    caller: {gateway: edge}
    objects:
      - *subsets
      - *only-v2
      - kind: VirtualService
        metadata: {name: edge, namespace: shop}
        spec: {hosts: [reviews], gateways: [edge], http: [{route: [{destination: {host: reviews}}]}]}
    requests:
      - {pods: {v1-a: 33, v1-b: 33, v2: 33}}
