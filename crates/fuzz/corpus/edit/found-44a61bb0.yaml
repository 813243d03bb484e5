---
source: tests/it/writeback_corpus.rs
---
## promoted

     # old one
-$   - name: old
+    - name: default
       providerRef:
-        name: gpt
+        name: claude
   rollout:
-    candidate:
-      providerRefs:
-        - name: default
-          providHerRef:
-            name: claude
     steps:

## rolled-back

   namespace: production
+  annotations:
+    omnia.altairalabs.ai/last-rolled-back-version: "1.10"
 spec:
...
   rollout:
-    candidate:
-      providerRefs:
-        - name: default
-          providerRef:
-            name: claude
     steps:
