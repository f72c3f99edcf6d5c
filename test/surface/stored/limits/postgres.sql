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
CREATE TABLE public.magne_backlog (
    job text NOT NULL COLLATE pg_catalog."C",
    id text COLLATE pg_catalog."C",
    revision bigint NOT NULL,
    queue text NOT NULL,
    task text NOT NULL,
    waits_for text NOT NULL,
    expires bigint,
    ends bigint
);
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
    failures text,
    replacement text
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
CREATE TABLE public.magne_start (
    scope text NOT NULL COLLATE pg_catalog."C",
    number bigint NOT NULL,
    at bigint NOT NULL,
    updated bigint NOT NULL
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
INSERT INTO public.magne_backlog VALUES ('﷑AOE-169Vsn00hDurrNt-QcSrbXmb7Gob663e08a51f86e2HKF5UPA', 'ada-3', 0, 'work', 'report', 'task:report', NULL, NULL);
INSERT INTO public.magne_backlog VALUES ('﷑AOE-169Vsn00ONugf8NINqnn8clbgv-5663e08a51f129LQI7X5QV', 'newsletter-3', 0, 'work', 'newsletter', 'task:newsletter', NULL, NULL);
INSERT INTO public.magne_backlog VALUES ('﷑AOE-169Vsn00ONugf8NINqnn8clbgv-5663e08a51fed5UDSU7AYX', 'newsletter-4', 0, 'work', 'newsletter', 'task:newsletter', NULL, NULL);
INSERT INTO public.magne_backlog VALUES ('﷑AOE-169Vsn004iVRDpjQ_ntW_5Ci0hUh663e08a52979e2S4BMVF3', 'sync-3', 0, 'work', 'sync', 'task:sync', NULL, NULL);
INSERT INTO public.magne_backlog VALUES ('﷑AOE-169Vsn004iVRDpjQ_ntW_5Ci0hUh663e08a52a09dO57DTVX4', 'sync-4', 0, 'work', 'sync', 'task:sync', NULL, NULL);
INSERT INTO public.magne_backlog VALUES ('﷑AOE-169Vsn00hDurrNt-QcSrbXmb7Gob663e08a8b0845RQ6Z4ZCA', 'ada-4', 1798665908452, 'work', 'report', 'task:report', NULL, NULL);
INSERT INTO public.magne_backlog VALUES ('﷑AOE-169Vsn004iVRDpjQ_ntW_5Ci0hUh663e08a528f0eCPPW5SX5', 'sync-2', 0, 'work', 'sync', 'task:sync', NULL, NULL);
INSERT INTO public.magne_job VALUES ('ada-1', 'done', 2, 1691735224869340339, 'work', 'report', 1189845412389939627, 1, 'node', NULL, 1798665904712, 1798665904721, NULL, NULL, '{"args":["report 1"],"kwargs":{"customer":"ada"}}', NULL, NULL, '"old report 1 for ada"', NULL, NULL, NULL, NULL);
INSERT INTO public.magne_job VALUES ('﷑AOE-169Vsn00hDurrNt-QcSrbXmb7Gob663e08a51f86e2HKF5UPA', 'backlog', 1, 0, NULL, NULL, NULL, NULL, NULL, NULL, NULL, -2704933722654610, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.magne_job VALUES ('ada-2', 'done', 2, 7839577655938642253, 'work', 'report', 8821836047234015945, 1, 'node', NULL, 1798665904716, 1798665904723, NULL, NULL, '{"args":["report 2"],"kwargs":{"customer":"ada"}}', NULL, NULL, '"old report 2 for ada"', NULL, NULL, NULL, NULL);
INSERT INTO public.magne_job VALUES ('ada-3', 'waiting', 1, 0, 'work', 'report', NULL, NULL, NULL, NULL, NULL, 1798665904719, 1798665904719, NULL, '{"args":["report 3"],"kwargs":{"customer":"ada"}}', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.magne_job VALUES ('bob-1', 'done', 2, 6439938048018327411, 'work', 'report', 6405299150030960357, 1, 'node', NULL, 1798665904728, 1798665904731, NULL, NULL, '{"args":["report 1"],"kwargs":{"customer":"bob"}}', NULL, NULL, '"old report 1 for bob"', NULL, NULL, NULL, NULL);
INSERT INTO public.magne_job VALUES ('newsletter-1', 'done', 2, 2421452920234180387, 'work', 'newsletter', 910363706440145045, 1, 'node', NULL, 1798665904729, 1798665904734, NULL, NULL, '{"args":["issue 1 for Müller 😀"],"kwargs":{}}', NULL, NULL, '"old issue 1 for M\u00fcller \ud83d\ude00"', NULL, NULL, NULL, NULL);
INSERT INTO public.magne_job VALUES ('newsletter-2', 'done', 2, 6655431903074635395, 'work', 'newsletter', 6943297905684223779, 1, 'node', NULL, 1798665904729, 1798665904734, NULL, NULL, '{"args":["issue 2 for Müller 😀"],"kwargs":{}}', NULL, NULL, '"old issue 2 for M\u00fcller \ud83d\ude00"', NULL, NULL, NULL, NULL);
INSERT INTO public.magne_job VALUES ('﷑AOE-169Vsn00ONugf8NINqnn8clbgv-5663e08a51f129LQI7X5QV', 'backlog', 1, 0, NULL, NULL, NULL, NULL, NULL, NULL, NULL, -2704933722656471, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.magne_job VALUES ('﷑AOE-169Vsn00ONugf8NINqnn8clbgv-5663e08a51fed5UDSU7AYX', 'backlog', 1, 0, NULL, NULL, NULL, NULL, NULL, NULL, NULL, -2704933722652971, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.magne_job VALUES ('newsletter-3', 'waiting', 1, 0, 'work', 'newsletter', NULL, NULL, NULL, NULL, NULL, 1798665904807, 1798665904807, NULL, '{"args":["issue 3 for Müller 😀"],"kwargs":{}}', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.magne_job VALUES ('newsletter-4', 'waiting', 1, 0, 'work', 'newsletter', NULL, NULL, NULL, NULL, NULL, 1798665904807, 1798665904807, NULL, '{"args":["issue 4 for Müller 😀"],"kwargs":{}}', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.magne_job VALUES ('﷑AOE-169Vsn004iVRDpjQ_ntW_5Ci0hUh663e08a52979e2S4BMVF3', 'backlog', 1, 0, NULL, NULL, NULL, NULL, NULL, NULL, NULL, -2704933722613858, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.magne_job VALUES ('﷑AOE-169Vsn004iVRDpjQ_ntW_5Ci0hUh663e08a52a09dO57DTVX4', 'backlog', 1, 0, NULL, NULL, NULL, NULL, NULL, NULL, NULL, -2704933722611555, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.magne_job VALUES ('sync-3', 'waiting', 1, 0, 'work', 'sync', NULL, NULL, NULL, NULL, NULL, 1798665905815, 1798665905815, NULL, '{"args":[],"kwargs":{"account":"eve","seconds":0}}', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.magne_job VALUES ('sync-4', 'waiting', 1, 0, 'work', 'sync', NULL, NULL, NULL, NULL, NULL, 1798665905815, 1798665905815, NULL, '{"args":[],"kwargs":{"account":"eve","seconds":0}}', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.magne_job VALUES ('sync-1', 'done', 2, 1563523536654451274, 'work', 'sync', 1832834998941840515, 1, 'node', NULL, 1798665904772, 1798665907775, NULL, NULL, '{"args":[],"kwargs":{"account":"eve","seconds":3}}', NULL, NULL, '"old run 1 of eve"', NULL, NULL, NULL, NULL);
INSERT INTO public.magne_job VALUES ('﷑AOE-169Vsn00hDurrNt-QcSrbXmb7Gob663e08a8b0845RQ6Z4ZCA', 'backlog', 1, 0, NULL, NULL, NULL, NULL, NULL, NULL, NULL, -2704933718915003, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.magne_job VALUES ('ada-4', 'waiting', 2, 0, 'work', 'report', NULL, NULL, NULL, NULL, NULL, 1798665908459, 1798665908459, NULL, NULL, NULL, NULL, NULL, 1798665908452, 1798665908452, NULL, NULL);
INSERT INTO public.magne_job VALUES ('race', 'waiting', 6, 1465986273535955128, 'work', 'auction', 5855874692537059681, 1, 'node', NULL, 1798665912746, 1798665912762, 1919453104756, NULL, '{"args":[],"kwargs":{}}', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.magne_job VALUES ('being-replaced', 'waiting', 4, 1731994316219367188, 'work', 'reminder', 3395859338627296049, 1, 'node', NULL, 1798665904742, 1798665904763, 1919453104763, NULL, '{"args":["first text",true],"kwargs":{}}', NULL, NULL, NULL, 1798665904736, 1798665916857, NULL, '{"revision":1798665916857,"task":"reminder","queue":"work","due":1798665916860}');
INSERT INTO public.magne_job VALUES ('sync-2', 'waiting', 3, 7059123978742856762, 'work', 'sync', 8364989683426497219, 1, 'node', NULL, 1798665907774, 1798665917995, 1798665917995, NULL, '{"args":[],"kwargs":{"account":"eve","seconds":600}}', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.magne_job VALUES ('﷑AOE-169Vsn004iVRDpjQ_ntW_5Ci0hUh663e08a528f0eCPPW5SX5', 'backlog', 1, 0, NULL, NULL, NULL, NULL, NULL, NULL, NULL, -2704933722616050, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.magne_key VALUES ('revision:ada-4', 'work', 0, 1798665908452, 1798665908452);
INSERT INTO public.magne_key VALUES ('revision:being-replaced', 'work', 0, 1798665916857, 1798665916857);
INSERT INTO public.magne_meta VALUES (1, 1, '6H3JE46D7JBZYRNJ3CVTZC4U6C');
INSERT INTO public.magne_start VALUES ('hDurrNt-_e5DDUC9V97q', 1, 1798665904706, 1798752304706);
INSERT INTO public.magne_start VALUES ('hDurrNt-_e5DDUC9V97q', 2, 1798665904715, 1798752304715);
INSERT INTO public.magne_start VALUES ('hDurrNt-gbY32PzSxtpj', 1, 1798665904725, 1798752304725);
INSERT INTO public.magne_step VALUES ('being-replaced', 'round:0', 0, 1798665904746, NULL, NULL, '{}');
INSERT INTO public.magne_step VALUES ('race', 'round:0', 0, 1798665904750, NULL, NULL, '{}');
INSERT INTO public.magne_step VALUES ('being-replaced', 'step:draft', 3, 1798665904752, NULL, 1512432794, '"old first text"');
INSERT INTO public.magne_step VALUES ('being-replaced', 'wait:next#1', 4, 1798665904768, 1824585904768, 1731994316219367188, NULL);
INSERT INTO public.magne_step VALUES ('race', 'wait:eve#1', 12, 1798665908966, NULL, 3608791679122693152, '{"id":"rG32AWDHE5YHKS52VYWY5235X7D","name":"eve","value":10}');
INSERT INTO public.magne_step VALUES ('race', 'step:note', 16, 1798665908978, NULL, 366677048, '"old note"');
INSERT INTO public.magne_step VALUES ('race', 'inbox:bobrTQWBUKX657ERNLDREPHW24EA4R', 2, 1798665912641, NULL, 1465986273535955128, '20');
INSERT INTO public.magne_step VALUES ('race', 'wait:bob#1', 22, 1798665912753, NULL, 589863570557678501, '{"id":"rTQWBUKX657ERNLDREPHW24EA4R","name":"bob","value":20}');
INSERT INTO public.magne_step VALUES ('race', 'step:note#2', 26, 1798665912757, NULL, 366677048, '"old note"');
INSERT INTO public.magne_step VALUES ('race', 'sleep:deadline', 4, 1798665904758, 1824585904755, 1465986273535955128, NULL);
INSERT INTO public.magne_step VALUES ('race', 'wait:ada#1', 3, 1798665904758, 1824585904755, 1465986273535955128, NULL);
INSERT INTO public.magne_suspended VALUES ('﷑AOE-169Vsn00hDurrNt-QcSrbXmb7Gob663e08a51f86e2HKF5UPA', 0, 'work', 'backlog', -2704933722654610, 0, '{"v":1,"content_type":"application/json","message_id":"ada-3","type":"report","app_id":"magne-actors","timestamp":"2026-12-30T21:25:04Z","persistent":true,"headers":{"x-attempt":{"int64":1},"x-first-seen":"2026-12-30T21:25:04Z","x-magne-copies":{"int64":1},"x-magne-deferred":{"int64":1}},"body_base64":"eyJ0YXNrIjoicmVwb3J0IiwiaWQiOiJhZGEtMyIsImFyZ3MiOlsicmVwb3J0IDMiXSwia3dhcmdzIjp7ImN1c3RvbWVyIjoiYWRhIn19"}
');
INSERT INTO public.magne_suspended VALUES ('being-replaced', 1731994316219367188, 'work', 'signal', 1824585904768, 0, '{"v":1,"content_type":"application/json","message_id":"being-replaced","type":"reminder","app_id":"magne-actors","timestamp":"2026-12-30T21:25:04Z","persistent":true,"headers":{"x-magne-copies":{"int64":1},"x-magne-needs":"steps durable","x-magne-record":"being-replaced:psszo3m8tzxt","x-magne-suspended":"1798665904756275507"},"body_base64":"eyJ0YXNrIjoicmVtaW5kZXIiLCJpZCI6ImJlaW5nLXJlcGxhY2VkIiwiYXJncyI6WyJmaXJzdCB0ZXh0Iix0cnVlXSwia3dhcmdzIjp7fSwiaGVhZGVycyI6eyJ4LW1hZ25lLXJldmlzaW9uIjoiMTc5ODY2NTkwNDczNiJ9fQ=="}
');
INSERT INTO public.magne_suspended VALUES ('﷑AOE-169Vsn00hDurrNt-QcSrbXmb7Gob663e08a8b0845RQ6Z4ZCA', 0, 'work', 'backlog', -2704933718915003, 0, '{"v":1,"content_type":"application/json","message_id":"ada-4","type":"report","app_id":"magne-actors","timestamp":"2026-12-30T21:25:08Z","persistent":true,"headers":{"x-attempt":{"int64":1},"x-first-seen":"2026-12-30T21:25:08Z","x-magne-copies":{"int64":1},"x-magne-deferred":{"int64":1}},"body_base64":"eyJ0YXNrIjoicmVwb3J0IiwiaWQiOiJhZGEtNCIsImFyZ3MiOlsiY29ycmVjdGVkIHJlcG9ydCA0Il0sImt3YXJncyI6eyJjdXN0b21lciI6ImFkYSJ9LCJoZWFkZXJzIjp7IngtbWFnbmUtcmV2aXNpb24iOiIxNzk4NjY1OTA4NDUyIn19"}
');
INSERT INTO public.magne_suspended VALUES ('race', 1465986273535955128, 'work', 'sleep', 1824585904755, 0, '{"v":1,"content_type":"application/json","message_id":"race","type":"auction","app_id":"magne-actors","timestamp":"2026-12-30T21:25:04Z","persistent":true,"headers":{"x-magne-copies":{"int64":3},"x-magne-eta":"2026-12-30T21:25:12.742Z","x-magne-needs":"steps durable","x-magne-record":"race:18hnabzs4hrhd","x-magne-suspended":"1798665912761510825"},"body_base64":"eyJ0YXNrIjoiYXVjdGlvbiIsImlkIjoicmFjZSIsImFyZ3MiOltdLCJrd2FyZ3MiOnt9fQ=="}
');
INSERT INTO public.magne_suspended VALUES ('﷑AOE-169Vsn004iVRDpjQ_ntW_5Ci0hUh663e08a52a09dO57DTVX4', 0, 'work', 'backlog', -2704933722611555, 0, '{"v":1,"content_type":"application/json","message_id":"sync-4","type":"sync","app_id":"magne-actors","timestamp":"2026-12-30T21:25:04Z","persistent":true,"headers":{"x-attempt":{"int64":1},"x-first-seen":"2026-12-30T21:25:05Z","x-magne-copies":{"int64":1},"x-magne-deferred":{"int64":1}},"body_base64":"eyJ0YXNrIjoic3luYyIsImlkIjoic3luYy00IiwiYXJncyI6W10sImt3YXJncyI6eyJhY2NvdW50IjoiZXZlIiwic2Vjb25kcyI6MH19"}
');
INSERT INTO public.magne_suspended VALUES ('﷑AOE-169Vsn004iVRDpjQ_ntW_5Ci0hUh663e08a52979e2S4BMVF3', 0, 'work', 'backlog', -2704933722613858, 0, '{"v":1,"content_type":"application/json","message_id":"sync-3","type":"sync","app_id":"magne-actors","timestamp":"2026-12-30T21:25:04Z","persistent":true,"headers":{"x-attempt":{"int64":1},"x-first-seen":"2026-12-30T21:25:05Z","x-magne-copies":{"int64":1},"x-magne-deferred":{"int64":1}},"body_base64":"eyJ0YXNrIjoic3luYyIsImlkIjoic3luYy0zIiwiYXJncyI6W10sImt3YXJncyI6eyJhY2NvdW50IjoiZXZlIiwic2Vjb25kcyI6MH19"}
');
INSERT INTO public.magne_suspended VALUES ('﷑AOE-169Vsn00ONugf8NINqnn8clbgv-5663e08a51f129LQI7X5QV', 0, 'work', 'backlog', -2704933722656471, 0, '{"v":1,"content_type":"application/json","message_id":"newsletter-3","type":"newsletter","app_id":"magne-actors","timestamp":"2026-12-30T21:25:04Z","persistent":true,"headers":{"x-attempt":{"int64":1},"x-first-seen":"2026-12-30T21:25:04Z","x-magne-copies":{"int64":1},"x-magne-deferred":{"int64":1}},"body_base64":"eyJ0YXNrIjoibmV3c2xldHRlciIsImlkIjoibmV3c2xldHRlci0zIiwiYXJncyI6WyJpc3N1ZSAzIGZvciBNw7xsbGVyIPCfmIAiXSwia3dhcmdzIjp7fX0="}
');
INSERT INTO public.magne_suspended VALUES ('﷑AOE-169Vsn00ONugf8NINqnn8clbgv-5663e08a51fed5UDSU7AYX', 0, 'work', 'backlog', -2704933722652971, 0, '{"v":1,"content_type":"application/json","message_id":"newsletter-4","type":"newsletter","app_id":"magne-actors","timestamp":"2026-12-30T21:25:04Z","persistent":true,"headers":{"x-attempt":{"int64":1},"x-first-seen":"2026-12-30T21:25:04Z","x-magne-copies":{"int64":1},"x-magne-deferred":{"int64":1}},"body_base64":"eyJ0YXNrIjoibmV3c2xldHRlciIsImlkIjoibmV3c2xldHRlci00IiwiYXJncyI6WyJpc3N1ZSA0IGZvciBNw7xsbGVyIPCfmIAiXSwia3dhcmdzIjp7fX0="}
');
INSERT INTO public.magne_suspended VALUES ('﷑AOE-169Vsn004iVRDpjQ_ntW_5Ci0hUh663e08a528f0eCPPW5SX5', 0, 'work', 'backlog', -2704933722616050, 0, '{"v":1,"content_type":"application/json","message_id":"sync-2","type":"sync","app_id":"magne-actors","timestamp":"2026-12-30T21:25:04Z","persistent":true,"headers":{"x-attempt":{"int64":1},"x-first-seen":"2026-12-30T21:25:05Z","x-magne-copies":{"int64":1},"x-magne-deferred":{"int64":1},"x-magne-returns":{"int64":0}},"body_base64":"eyJ0YXNrIjoic3luYyIsImlkIjoic3luYy0yIiwiYXJncyI6W10sImt3YXJncyI6eyJhY2NvdW50IjoiZXZlIiwic2Vjb25kcyI6NjAwfX0="}
');
ALTER TABLE ONLY public.magne_backlog
    ADD CONSTRAINT magne_backlog_pkey PRIMARY KEY (job);
ALTER TABLE ONLY public.magne_job
    ADD CONSTRAINT magne_job_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.magne_key
    ADD CONSTRAINT magne_key_pkey PRIMARY KEY (key);
ALTER TABLE ONLY public.magne_meta
    ADD CONSTRAINT magne_meta_pkey PRIMARY KEY (one);
ALTER TABLE ONLY public.magne_start
    ADD CONSTRAINT magne_start_pkey PRIMARY KEY (scope, number);
ALTER TABLE ONLY public.magne_step
    ADD CONSTRAINT magne_step_pkey PRIMARY KEY (job, name);
ALTER TABLE ONLY public.magne_suspended
    ADD CONSTRAINT magne_suspended_pkey PRIMARY KEY (job);
CREATE INDEX magne_backlog_ends ON public.magne_backlog USING btree (queue, ends) WHERE (ends IS NOT NULL);
CREATE INDEX magne_backlog_id ON public.magne_backlog USING btree (id);
CREATE INDEX magne_backlog_queue ON public.magne_backlog USING btree (queue, waits_for);
CREATE INDEX magne_job_queue ON public.magne_job USING btree ((((state || ':'::text) || queue)), updated);
CREATE INDEX magne_job_state ON public.magne_job USING btree (state, updated);
CREATE INDEX magne_job_task ON public.magne_job USING btree ((((state || ':'::text) || task)), updated);
CREATE INDEX magne_key_updated ON public.magne_key USING btree (updated);
CREATE INDEX magne_start_updated ON public.magne_start USING btree (updated);
CREATE INDEX magne_suspended_due ON public.magne_suspended USING btree (due);
CREATE INDEX magne_suspended_queue ON public.magne_suspended USING btree (queue, kind, due);
ALTER TABLE ONLY public.magne_backlog
    ADD CONSTRAINT magne_backlog_job_fkey FOREIGN KEY (job) REFERENCES public.magne_suspended(job) ON DELETE CASCADE;
ALTER TABLE ONLY public.magne_step
    ADD CONSTRAINT magne_step_job_fkey FOREIGN KEY (job) REFERENCES public.magne_job(id) ON DELETE CASCADE;
ALTER TABLE ONLY public.magne_suspended
    ADD CONSTRAINT magne_suspended_job_fkey FOREIGN KEY (job) REFERENCES public.magne_job(id) ON DELETE CASCADE;
