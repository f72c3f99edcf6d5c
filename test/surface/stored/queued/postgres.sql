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
INSERT INTO public.magne_job VALUES ('abort-paid', 'waiting', 6, 3057816409649633862, 'work', 'abort', 7644405456305653501, 1, 'node', NULL, 1798749382556, 1798749382614, 1919536581979, NULL, '{"args":[],"kwargs":{}}', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.magne_job VALUES ('plain-paid', 'waiting', 6, 5272127352925079752, 'work', 'plain', 472165685006971007, 1, 'node', NULL, 1798749383342, 1798749383369, 1919536582816, NULL, '{"args":[],"kwargs":{}}', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.magne_job VALUES ('convert-paid', 'waiting', 6, 9016543530709365901, 'work', 'convert', 5599056927077624467, 1, 'node', NULL, 1798749384493, 1798749384533, 1919536583839, NULL, '{"args":[],"kwargs":{}}', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.magne_job VALUES ('consume-paid', 'waiting', 6, 764401353162748919, 'work', 'consume', 7320084537174605071, 1, 'node', NULL, 1798749385550, 1798749385642, 1919536585092, NULL, '{"args":[],"kwargs":{}}', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.magne_job VALUES ('convert-unpaid', 'waiting', 4, 2917049866585222815, 'work', 'convert', 5599056927077624467, 1, 'node', NULL, 1798749386167, 1798749386245, 1919536585719, NULL, '{"args":[],"kwargs":{}}', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.magne_job VALUES ('mail-1', 'waiting', 1, -3, 'work', 'mail', NULL, 0, '', NULL, NULL, 1798749397791, 1798749397791, NULL, '{"args":["mail 1 for Müller 😀"],"kwargs":{}}', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.magne_job VALUES ('mail-3', 'waiting', 1, -3, 'work', 'mail', NULL, 0, '', NULL, NULL, 1798749397818, 1798749397818, NULL, '{"args":["mail 3 for Müller 😀"],"kwargs":{}}', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.magne_job VALUES ('mail-2', 'cancelled', 2, -3, 'work', 'mail', NULL, 0, '', NULL, NULL, 1798749397829, 1830371797829, 1798749397829, '{"args":["mail 2 for Müller 😀"],"kwargs":{}}', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.magne_job VALUES ('shared', 'waiting', 1, 0, 'work', 'scan', NULL, NULL, NULL, NULL, NULL, 1798749397900, 1798749397898, NULL, '{"args":["films"],"kwargs":{}}', NULL, NULL, NULL, 1798749397872, 1798749397872, NULL, NULL);
INSERT INTO public.magne_key VALUES ('revision:shared', 'work', 0, 1798749397911, 1798749397911);
INSERT INTO public.magne_meta VALUES (1, 1, 'QVV7WN4LNNVKGHZ2WLMHHQ37M3');
INSERT INTO public.magne_step VALUES ('abort-paid', 'round:0', 0, 1798749380871, NULL, NULL, '{}');
INSERT INTO public.magne_step VALUES ('abort-paid', 'wait:paid#1', 2, 1798749380938, 1824669380913, 393272030225981734, NULL);
INSERT INTO public.magne_step VALUES ('abort-paid', 'wait:skip#1', 8, 1798749381873, NULL, 393272030225981734, '{"id":"rIPZ645A7BDGQ5ZJ327PGTVURUM","name":"skip","value":null,"at":1798749381153,"number":1}');
INSERT INTO public.magne_step VALUES ('abort-paid', 'step:(stopped branches)#1', 11, 1798749381922, NULL, NULL, '["signal \"paid\"","aborted signal \"paid\""]');
INSERT INTO public.magne_step VALUES ('abort-paid', 'step:remind', 14, 1798749381945, NULL, NULL, '"old reminder"');
INSERT INTO public.magne_step VALUES ('plain-paid', 'round:0', 0, 1798749382369, NULL, NULL, '{}');
INSERT INTO public.magne_step VALUES ('plain-paid', 'wait:paid#1', 2, 1798749382417, 1824669382401, 1798649208092179304, NULL);
INSERT INTO public.magne_step VALUES ('abort-paid', 'inbox:paidrCOQN45DREMK26UPHTIDWQEYFVT', 2, 1798749382266, NULL, 3057816409649633862, '"old payment"');
INSERT INTO public.magne_step VALUES ('abort-paid', 'wait:next#1', 15, 1798749381982, 1824669381973, 3057816409649633862, NULL);
INSERT INTO public.magne_step VALUES ('plain-paid', 'wait:skip#1', 8, 1798749382783, NULL, 1798649208092179304, '{"id":"rJGRYLJ7WGVPLIG2IFV3XGJPA4Y","name":"skip","value":null,"at":1798749382594,"number":1}');
INSERT INTO public.magne_step VALUES ('plain-paid', 'step:remind', 12, 1798749382796, NULL, NULL, '"old reminder"');
INSERT INTO public.magne_step VALUES ('plain-paid', 'inbox:paidrNXBHWMDJGX6O6CRVUHD2M3KVUZ', 2, 1798749383183, NULL, 5272127352925079752, '"old payment"');
INSERT INTO public.magne_step VALUES ('plain-paid', 'wait:next#1', 13, 1798749382822, 1824669382808, 5272127352925079752, NULL);
INSERT INTO public.magne_step VALUES ('convert-paid', 'round:0', 0, 1798749383389, NULL, NULL, '{}');
INSERT INTO public.magne_step VALUES ('convert-paid', 'wait:skip#1', 8, 1798749383798, NULL, 8541717495413375935, '{"id":"r25VVXPIXGIRRSYBLRMFRQVXW4D","name":"skip","value":null,"at":1798749383605,"number":1}');
INSERT INTO public.magne_step VALUES ('convert-paid', 'step:remind', 12, 1798749383825, NULL, NULL, '"old reminder"');
INSERT INTO public.magne_step VALUES ('convert-paid', 'inbox:paidr3CNKNVIOP7OGTRMO5H4Z7U7AN7', 2, 1798749384326, NULL, 9016543530709365901, '"old payment"');
INSERT INTO public.magne_step VALUES ('convert-paid', 'wait:paid#1', 18, 1798749384514, NULL, 17033489388227980, '{"id":"r3CNKNVIOP7OGTRMO5H4Z7U7AN7","name":"paid","value":"old payment","at":1798749384326,"number":2}');
INSERT INTO public.magne_step VALUES ('convert-paid', 'wait:next#1', 13, 1798749383841, 1824669383836, 9016543530709365901, NULL);
INSERT INTO public.magne_step VALUES ('consume-paid', 'round:0', 0, 1798749384566, NULL, NULL, '{}');
INSERT INTO public.magne_step VALUES ('consume-paid', 'wait:skip#1', 8, 1798749385055, NULL, 2042928682411038431, '{"id":"rA2NMB7B7NMUP4YGOTNNGBUEC6P","name":"skip","value":null,"at":1798749384806,"number":1}');
INSERT INTO public.magne_step VALUES ('consume-paid', 'step:remind', 12, 1798749385068, NULL, NULL, '"old reminder"');
INSERT INTO public.magne_step VALUES ('consume-paid', 'inbox:paidrTSSUZTACLKRIF3H5Q53QPTGVTY', 2, 1798749385433, NULL, 764401353162748919, '"old payment"');
INSERT INTO public.magne_step VALUES ('consume-paid', 'wait:paid#1', 18, 1798749385594, NULL, 4664242514337958163, '{"id":"rTSSUZTACLKRIF3H5Q53QPTGVTY","name":"paid","value":"old payment","at":1798749385433,"number":2}');
INSERT INTO public.magne_step VALUES ('consume-paid', 'wait:next#1', 13, 1798749385107, 1824669385091, 764401353162748919, NULL);
INSERT INTO public.magne_step VALUES ('convert-unpaid', 'round:0', 0, 1798749385699, NULL, NULL, '{}');
INSERT INTO public.magne_step VALUES ('convert-unpaid', 'inbox:skiprOJNASTDN4AADGYWW3PLUTEVCZF', 1, 1798749385921, NULL, 2917049866585222815, 'null');
INSERT INTO public.magne_step VALUES ('convert-unpaid', 'wait:skip#1', 8, 1798749386194, NULL, 1480101347523784270, '{"id":"rOJNASTDN4AADGYWW3PLUTEVCZF","name":"skip","value":null,"at":1798749385921,"number":1}');
INSERT INTO public.magne_step VALUES ('convert-unpaid', 'step:remind', 12, 1798749386218, NULL, NULL, '"old reminder"');
INSERT INTO public.magne_step VALUES ('convert-unpaid', 'wait:paid#1', 2, 1798749385751, 1824669385717, 2917049866585222815, NULL);
INSERT INTO public.magne_step VALUES ('convert-unpaid', 'wait:next#1', 13, 1798749386246, 1824669386229, 2917049866585222815, NULL);
INSERT INTO public.magne_suspended VALUES ('consume-paid', 764401353162748919, 'work', 'signal', 1824669385091, 0, '{"v":1,"content_type":"application/json","message_id":"consume-paid","type":"consume","app_id":"magne-actors","timestamp":"2026-12-31T20:36:24Z","persistent":true,"headers":{"x-magne-copies":{"int64":3},"x-magne-eta":"2026-12-31T20:36:25.542Z","x-magne-needs":"steps durable","x-magne-record":"consume-paid:1jm4hekdvt0y7","x-magne-suspended":"1798749385641098613"},"body_base64":"eyJ0YXNrIjoiY29uc3VtZSIsImlkIjoiY29uc3VtZS1wYWlkIiwiYXJncyI6W119"}
');
INSERT INTO public.magne_suspended VALUES ('abort-paid', 3057816409649633862, 'work', 'signal', 1824669381973, 0, '{"v":1,"content_type":"application/json","message_id":"abort-paid","type":"abort","app_id":"magne-actors","timestamp":"2026-12-31T20:36:20Z","persistent":true,"headers":{"x-magne-copies":{"int64":3},"x-magne-eta":"2026-12-31T20:36:22.529Z","x-magne-needs":"steps durable","x-magne-record":"abort-paid:1m2tvkpsgg3r1","x-magne-suspended":"1798749382612746528"},"body_base64":"eyJ0YXNrIjoiYWJvcnQiLCJpZCI6ImFib3J0LXBhaWQiLCJhcmdzIjpbXX0="}
');
INSERT INTO public.magne_suspended VALUES ('plain-paid', 5272127352925079752, 'work', 'signal', 1824669382808, 0, '{"v":1,"content_type":"application/json","message_id":"plain-paid","type":"plain","app_id":"magne-actors","timestamp":"2026-12-31T20:36:22Z","persistent":true,"headers":{"x-magne-copies":{"int64":3},"x-magne-eta":"2026-12-31T20:36:23.310Z","x-magne-needs":"steps durable","x-magne-record":"plain-paid:3l54rl7sfhxb","x-magne-suspended":"1798749383365976026"},"body_base64":"eyJ0YXNrIjoicGxhaW4iLCJpZCI6InBsYWluLXBhaWQiLCJhcmdzIjpbXX0="}
');
INSERT INTO public.magne_suspended VALUES ('convert-paid', 9016543530709365901, 'work', 'signal', 1824669383836, 0, '{"v":1,"content_type":"application/json","message_id":"convert-paid","type":"convert","app_id":"magne-actors","timestamp":"2026-12-31T20:36:23Z","persistent":true,"headers":{"x-magne-copies":{"int64":3},"x-magne-eta":"2026-12-31T20:36:24.477Z","x-magne-needs":"steps durable","x-magne-record":"convert-paid:16jek172g5ggj","x-magne-suspended":"1798749384532290072"},"body_base64":"eyJ0YXNrIjoiY29udmVydCIsImlkIjoiY29udmVydC1wYWlkIiwiYXJncyI6W119"}
');
INSERT INTO public.magne_suspended VALUES ('convert-unpaid', 2917049866585222815, 'work', 'signal', 1824669385717, 0, '{"v":1,"content_type":"application/json","message_id":"convert-unpaid","type":"convert","app_id":"magne-actors","timestamp":"2026-12-31T20:36:25Z","persistent":true,"headers":{"x-magne-copies":{"int64":2},"x-magne-eta":"2026-12-31T20:36:26.147Z","x-magne-needs":"steps durable","x-magne-record":"convert-unpaid:16jek172g5ggj","x-magne-suspended":"1798749386243430465"},"body_base64":"eyJ0YXNrIjoiY29udmVydCIsImlkIjoiY29udmVydC11bnBhaWQiLCJhcmdzIjpbXX0="}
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
