SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;
SET default_tablespace = '';
SET default_table_access_method = heap;
CREATE TABLE public.magne_job (
    id text NOT NULL COLLATE pg_catalog."C",
    state text NOT NULL,
    version bigint NOT NULL,
    claim bigint NOT NULL,
    queue text,
    task text,
    digest bigint,
    attempt integer,
    node text,
    next text,
    started bigint,
    updated bigint NOT NULL,
    until bigint,
    cancelled bigint,
    args text,
    progress text,
    error text,
    result text,
    revision bigint,
    latest_revision bigint,
    failures text
);
CREATE TABLE public.magne_key (
    key text NOT NULL,
    job text NOT NULL COLLATE pg_catalog."C",
    claim bigint NOT NULL,
    covered bigint NOT NULL,
    updated bigint NOT NULL
);
CREATE TABLE public.magne_meta (
    one integer NOT NULL,
    version integer NOT NULL,
    id text NOT NULL
);
CREATE TABLE public.magne_step (
    job text NOT NULL COLLATE pg_catalog."C",
    name text NOT NULL COLLATE pg_catalog."C",
    number integer NOT NULL,
    at bigint NOT NULL,
    due bigint,
    claim bigint,
    value text
);
CREATE TABLE public.magne_suspended (
    job text NOT NULL COLLATE pg_catalog."C",
    claim bigint NOT NULL,
    queue text NOT NULL,
    kind text NOT NULL,
    due bigint NOT NULL,
    retry bigint NOT NULL,
    message text NOT NULL
);
INSERT INTO public.magne_job VALUES ('backoff', 'waiting', 2, 8034157570231156451, 'work', 'backoff', 2437072571548483331, 1, 'node', NULL, 1798455409118, 1798455409203, 1919242609203, NULL, '{"args":[true],"kwargs":{}}', NULL, '{"kind":"OSError","message":"old failure"}', NULL, NULL, NULL, NULL);
INSERT INTO public.magne_job VALUES ('last-attempt', 'waiting', 2, 4521919792004269837, 'work', 'backoff', 3060064446444053947, 1, 'node', NULL, 1798455409201, 1798455409351, 1919242609351, NULL, '{"args":[false],"kwargs":{}}', NULL, '{"kind":"OSError","message":"old failure"}', NULL, NULL, NULL, NULL);
INSERT INTO public.magne_job VALUES ('inbox', 'waiting', 3, 2473023273814228169, 'work', 'inbox', 3148217157088962169, 1, 'node', NULL, 1798455409433, 1798455409522, 1919242609522, NULL, '{"args":[],"kwargs":{}}', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.magne_job VALUES ('branches', 'waiting', 4, 3160449791702693554, 'work', 'branches', 3933745614562359757, 1, 'node', NULL, 1798455409657, 1798455409744, 1919242608893, NULL, '{"args":[],"kwargs":{}}', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.magne_job VALUES ('loop', 'waiting', 4, 7203356565487609952, 'work', 'loop', 3335072084799095001, 1, 'node', NULL, 1798455409803, 1798455409927, 1919242609927, NULL, '{"args":[],"kwargs":{}}', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.magne_job VALUES ('replaced', 'waiting', 6, 5152940664566366970, 'work', 'reminder', 58649812201235433, 1, 'node', NULL, 1798455410007, 1798455410101, 1919242610101, NULL, '{"args":["second text",true],"kwargs":{}}', NULL, NULL, NULL, 1798455409856, 1798455409856, NULL);
INSERT INTO public.magne_job VALUES ('restarted', 'waiting', 5, 1508304303438464715, 'work', 'subscription', 7611898654398375969, 1, 'node', NULL, 1798455410302, 1798455410397, 1919242610397, NULL, '{"args":[[]],"kwargs":{}}', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.magne_job VALUES ('being-replaced', 'waiting', 4, 8523871479083012072, 'work', 'reminder', 3395859338627296049, 1, 'node', NULL, 1798455410159, 1798455410261, 1919242610261, NULL, '{"args":["first text",true],"kwargs":{}}', NULL, NULL, NULL, 1798455409954, 1798455418115, NULL);
INSERT INTO public.magne_meta VALUES (1, 1, 'PJP3Q6YEVIR2HGOD7JTICIMZ6G');
INSERT INTO public.magne_step VALUES ('branches', 'round:0', 0, 1798455408726, NULL, NULL, '{}');
INSERT INTO public.magne_step VALUES ('branches', 'step:ask ada', 2, 1798455408803, NULL, NULL, '"old question"');
INSERT INTO public.magne_step VALUES ('branches', 'step:ask bob', 3, 1798455408803, NULL, NULL, '"old question"');
INSERT INTO public.magne_step VALUES ('loop', 'signal:next', -1, 1798455408935, NULL, NULL, '"a"');
INSERT INTO public.magne_step VALUES ('loop', 'round:0', 0, 1798455408951, NULL, NULL, '{}');
INSERT INTO public.magne_step VALUES ('loop', 'step:charge', 1, 1798455408999, NULL, NULL, '"old 0"');
INSERT INTO public.magne_step VALUES ('backoff', 'round:0', 0, 1798455409145, NULL, NULL, '{}');
INSERT INTO public.magne_step VALUES ('backoff', 'step:charge', 1, 1798455409174, NULL, NULL, '"old payment of Müller 😀"');
INSERT INTO public.magne_step VALUES ('backoff', 'retry:ship/1', 2, 1798455409235, 1824375409235, 8034157570231156451, NULL);
INSERT INTO public.magne_step VALUES ('last-attempt', 'round:0', 0, 1798455409267, NULL, NULL, '{}');
INSERT INTO public.magne_step VALUES ('last-attempt', 'step:charge', 1, 1798455409302, NULL, NULL, '"old payment of Müller 😀"');
INSERT INTO public.magne_step VALUES ('inbox', 'signal:item', -1, 1798455409207, NULL, NULL, '"a"');
INSERT INTO public.magne_step VALUES ('last-attempt', 'retry:ship/1', 2, 1798455409370, 1824375409370, 4521919792004269837, NULL);
INSERT INTO public.magne_step VALUES ('inbox', 'inbox:itemk86cdadc53189aed410c1', 1, 1798455409207, NULL, 2473023273814228169, '"a"');
INSERT INTO public.magne_step VALUES ('inbox', 'inbox:itemr8de3ded6109eea685440', 2, 1798455409323, NULL, 2473023273814228169, '"b"');
INSERT INTO public.magne_step VALUES ('inbox', 'round:0', 0, 1798455409489, NULL, NULL, '{}');
INSERT INTO public.magne_step VALUES ('inbox', 'sleep:trial', 1, 1798455409530, 1824375409530, 2473023273814228169, NULL);
INSERT INTO public.magne_step VALUES ('restarted', 'round:1', 0, 1798455409638, NULL, NULL, '{"arguments":{"args":[["old 0, a"]],"kwargs":{}},"replaces":"e985a75112435653","taken":["ke4fc2127776438242b90"]}');
INSERT INTO public.magne_step VALUES ('branches', 'inbox:adar33e1709c2502d38d8118', 1, 1798455408812, NULL, 3160449791702693554, '"yes"');
INSERT INTO public.magne_step VALUES ('branches', 'wait:ada#1', 5, 1798455409702, 1824375408861, 3781489998838044576, '{"id":"r33e1709c2502d38d8118","name":"ada","value":"yes"}');
INSERT INTO public.magne_step VALUES ('branches', 'step:thank ada', 7, 1798455409719, NULL, NULL, '"old thanks"');
INSERT INTO public.magne_step VALUES ('branches', 'sleep:trial', 1, 1798455408861, 1824375408861, 3160449791702693554, NULL);
INSERT INTO public.magne_step VALUES ('branches', 'wait:bob#1', 4, 1798455408861, 1824375408861, 3160449791702693554, NULL);
INSERT INTO public.magne_step VALUES ('loop', 'inbox:nextrf788645d84ce45e53551', 1, 1798455408935, NULL, 7203356565487609952, '"a"');
INSERT INTO public.magne_step VALUES ('loop', 'inbox:nextraa4ce56de7a74c8eb385', 2, 1798455409018, NULL, 7203356565487609952, '"b"');
INSERT INTO public.magne_step VALUES ('loop', 'wait:next#1', 2, 1798455409824, 1824375409065, 1240354828427309620, '{"id":"rf788645d84ce45e53551","name":"next","value":"a"}');
INSERT INTO public.magne_step VALUES ('loop', 'step:charge#2', 3, 1798455409844, NULL, NULL, '"old 1"');
INSERT INTO public.magne_step VALUES ('loop', 'wait:next#2', 4, 1798455409860, NULL, NULL, '{"id":"raa4ce56de7a74c8eb385","name":"next","value":"b"}');
INSERT INTO public.magne_step VALUES ('loop', 'step:charge#3', 5, 1798455409897, NULL, NULL, '"old 2"');
INSERT INTO public.magne_step VALUES ('loop', 'wait:next#3', 6, 1798455409941, 1824375409941, 7203356565487609952, NULL);
INSERT INTO public.magne_step VALUES ('replaced', 'round:0', 0, 1798455410035, NULL, NULL, '{}');
INSERT INTO public.magne_step VALUES ('replaced', 'step:draft', 1, 1798455410062, NULL, NULL, '"old second text"');
INSERT INTO public.magne_step VALUES ('replaced', 'wait:next#1', 2, 1798455410111, 1824375410111, 5152940664566366970, NULL);
INSERT INTO public.magne_step VALUES ('being-replaced', 'round:0', 0, 1798455410198, NULL, NULL, '{}');
INSERT INTO public.magne_step VALUES ('being-replaced', 'step:draft', 1, 1798455410212, NULL, NULL, '"old first text"');
INSERT INTO public.magne_step VALUES ('being-replaced', 'wait:next#1', 2, 1798455410267, 1824375410267, 8523871479083012072, NULL);
INSERT INTO public.magne_step VALUES ('restarted', 'inbox:noter122a9bad56df06ef892a', 1, 1798455409451, NULL, 1508304303438464715, '"from the first round"');
INSERT INTO public.magne_step VALUES ('restarted', 'step:charge', 1, 1798455410376, NULL, NULL, '"old 1"');
INSERT INTO public.magne_step VALUES ('restarted', 'wait:next#1', 2, 1798455410403, 1824375410403, 1508304303438464715, NULL);
INSERT INTO public.magne_suspended VALUES ('backoff', 8034157570231156451, 'work', 'sleep', 1824375409235, 0, '{"v":1,"content_type":"application/json","message_id":"backoff","type":"backoff","app_id":"magne-actors","timestamp":"2026-12-28T10:56:49Z","persistent":true,"headers":{"x-magne-copies":{"int64":1},"x-magne-needs":"steps durable","x-magne-record":"backoff:iike4jg6u8zn","x-magne-suspended":"1798455409191627818"},"body_base64":"eyJ0YXNrIjoiYmFja29mZiIsImlkIjoiYmFja29mZiIsImFyZ3MiOlt0cnVlXSwia3dhcmdzIjp7fX0="}
');
INSERT INTO public.magne_suspended VALUES ('last-attempt', 4521919792004269837, 'work', 'sleep', 1824375409370, 0, '{"v":1,"content_type":"application/json","message_id":"last-attempt","type":"backoff","app_id":"magne-actors","timestamp":"2026-12-28T10:56:49Z","persistent":true,"headers":{"x-magne-copies":{"int64":1},"x-magne-needs":"steps durable","x-magne-record":"last-attempt:n8ymbbre4d6j","x-magne-suspended":"1798455409328689528"},"body_base64":"eyJ0YXNrIjoiYmFja29mZiIsImlkIjoibGFzdC1hdHRlbXB0IiwiYXJncyI6W2ZhbHNlXSwia3dhcmdzIjp7fX0="}
');
INSERT INTO public.magne_suspended VALUES ('restarted', 1508304303438464715, 'work', 'signal', 1824375410403, 0, '{"v":1,"content_type":"application/json","message_id":"restarted","type":"subscription","app_id":"magne-actors","timestamp":"2026-12-28T10:56:49Z","persistent":true,"headers":{"x-magne-copies":{"int64":2},"x-magne-eta":"2026-12-28T10:56:49.961Z","x-magne-needs":"steps durable","x-magne-record":"restarted:1ltxsvj5hlvkx","x-magne-suspended":"1798455410394139292"},"body_base64":"eyJ0YXNrIjoic3Vic2NyaXB0aW9uIiwiaWQiOiJyZXN0YXJ0ZWQiLCJhcmdzIjpbW11dLCJrd2FyZ3MiOnt9fQ=="}
');
INSERT INTO public.magne_suspended VALUES ('inbox', 2473023273814228169, 'work', 'sleep', 1824375409530, 0, '{"v":1,"content_type":"application/json","message_id":"inbox","type":"inbox","app_id":"magne-actors","timestamp":"2026-12-28T10:56:49Z","persistent":true,"headers":{"x-magne-copies":{"int64":1},"x-magne-needs":"steps durable","x-magne-record":"inbox:nx2lubysk48p","x-magne-suspended":"1798455409512913466"},"body_base64":"eyJ0YXNrIjoiaW5ib3giLCJpZCI6ImluYm94IiwiYXJncyI6W10sImt3YXJncyI6e319"}
');
INSERT INTO public.magne_suspended VALUES ('branches', 3160449791702693554, 'work', 'sleep', 1824375408861, 0, '{"v":1,"content_type":"application/json","message_id":"branches","type":"branches","app_id":"magne-actors","timestamp":"2026-12-28T10:56:48Z","persistent":true,"headers":{"x-magne-copies":{"int64":2},"x-magne-eta":"2026-12-28T10:56:49.431Z","x-magne-needs":"steps durable","x-magne-record":"branches:tvx8fvi8h68d","x-magne-suspended":"1798455409739464229"},"body_base64":"eyJ0YXNrIjoiYnJhbmNoZXMiLCJpZCI6ImJyYW5jaGVzIiwiYXJncyI6W10sImt3YXJncyI6e319"}
');
INSERT INTO public.magne_suspended VALUES ('loop', 7203356565487609952, 'work', 'signal', 1824375409941, 0, '{"v":1,"content_type":"application/json","message_id":"loop","type":"loop","app_id":"magne-actors","timestamp":"2026-12-28T10:56:48Z","persistent":true,"headers":{"x-magne-copies":{"int64":2},"x-magne-eta":"2026-12-28T10:56:49.700Z","x-magne-needs":"steps durable","x-magne-record":"loop:pc6gdwpzwmhl","x-magne-suspended":"1798455409909416902"},"body_base64":"eyJ0YXNrIjoibG9vcCIsImlkIjoibG9vcCIsImFyZ3MiOltdLCJrd2FyZ3MiOnt9fQ=="}
');
INSERT INTO public.magne_suspended VALUES ('replaced', 5152940664566366970, 'work', 'signal', 1824375410111, 0, '{"v":1,"content_type":"application/json","message_id":"replaced","type":"reminder","app_id":"magne-actors","timestamp":"2026-12-28T10:56:49Z","persistent":true,"headers":{"x-magne-copies":{"int64":1},"x-magne-needs":"steps durable","x-magne-record":"replaced:g1hmfrnc7hl","x-magne-suspended":"1798455410093489157"},"body_base64":"eyJ0YXNrIjoicmVtaW5kZXIiLCJpZCI6InJlcGxhY2VkIiwiYXJncyI6WyJzZWNvbmQgdGV4dCIsdHJ1ZV0sImt3YXJncyI6e30sImhlYWRlcnMiOnsieC1tYWduZS1yZXZpc2lvbiI6IjE3OTg0NTU0MDk4NTYifX0="}
');
INSERT INTO public.magne_suspended VALUES ('being-replaced', 8523871479083012072, 'work', 'signal', 1824375410267, 0, '{"v":1,"content_type":"application/json","message_id":"being-replaced","type":"reminder","app_id":"magne-actors","timestamp":"2026-12-28T10:56:49Z","persistent":true,"headers":{"x-magne-copies":{"int64":1},"x-magne-needs":"steps durable","x-magne-record":"being-replaced:psszo3m8tzxt","x-magne-suspended":"1798455410252246836"},"body_base64":"eyJ0YXNrIjoicmVtaW5kZXIiLCJpZCI6ImJlaW5nLXJlcGxhY2VkIiwiYXJncyI6WyJmaXJzdCB0ZXh0Iix0cnVlXSwia3dhcmdzIjp7fSwiaGVhZGVycyI6eyJ4LW1hZ25lLXJldmlzaW9uIjoiMTc5ODQ1NTQwOTk1NCJ9fQ=="}
');
ALTER TABLE ONLY public.magne_job
    ADD CONSTRAINT magne_job_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.magne_key
    ADD CONSTRAINT magne_key_pkey PRIMARY KEY (key);
ALTER TABLE ONLY public.magne_meta
    ADD CONSTRAINT magne_meta_pkey PRIMARY KEY (one);
ALTER TABLE ONLY public.magne_step
    ADD CONSTRAINT magne_step_pkey PRIMARY KEY (job, name);
ALTER TABLE ONLY public.magne_suspended
    ADD CONSTRAINT magne_suspended_pkey PRIMARY KEY (job);
CREATE INDEX magne_job_queue ON public.magne_job USING btree ((((state || ':'::text) || queue)), updated);
CREATE INDEX magne_job_state ON public.magne_job USING btree (state, updated);
CREATE INDEX magne_job_task ON public.magne_job USING btree ((((state || ':'::text) || task)), updated);
CREATE INDEX magne_key_updated ON public.magne_key USING btree (updated);
CREATE INDEX magne_suspended_due ON public.magne_suspended USING btree (due);
CREATE INDEX magne_suspended_queue ON public.magne_suspended USING btree (queue, kind, due);
ALTER TABLE ONLY public.magne_step
    ADD CONSTRAINT magne_step_job_fkey FOREIGN KEY (job) REFERENCES public.magne_job(id) ON DELETE CASCADE;
ALTER TABLE ONLY public.magne_suspended
    ADD CONSTRAINT magne_suspended_job_fkey FOREIGN KEY (job) REFERENCES public.magne_job(id) ON DELETE CASCADE;
