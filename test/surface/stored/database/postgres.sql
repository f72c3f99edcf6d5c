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
    result text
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
CREATE TABLE public.magne_outbox (
    seq bigint NOT NULL,
    job text NOT NULL,
    version integer DEFAULT 1 NOT NULL,
    created bigint DEFAULT ((EXTRACT(epoch FROM clock_timestamp()) * (1000)::numeric))::bigint NOT NULL,
    due bigint DEFAULT 0 NOT NULL,
    error text
);
ALTER TABLE public.magne_outbox ALTER COLUMN seq ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME public.magne_outbox_seq_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
INSERT INTO public.magne_job VALUES ('cancelled-early', 'cancelled', 1, 0, NULL, NULL, NULL, NULL, NULL, NULL, NULL, 1798321380372, NULL, 1798321380372, NULL, NULL, NULL, NULL);
INSERT INTO public.magne_job VALUES ('waiting', 'waiting', 2, 6152458902629674503, 'work', 'retry', 4769753759652569633, 1, 'node', NULL, 1798321383635, 1798321383642, 1798326296939, NULL, '{"args":[],"kwargs":{}}', NULL, '{"kind":"OSError","message":"try again"}', NULL);
INSERT INTO public.magne_job VALUES ('done', 'done', 2, 3216606670957470485, 'work', 'double', 1496244761645097631, 1, 'node', NULL, 1798321383636, 1798321383650, NULL, NULL, '{"args":[2],"kwargs":{"note":"Müller & \"Co\" 😀"}}', NULL, NULL, '{"n":4,"note":"M\u00fcller & \"Co\" \ud83d\ude00"}');
INSERT INTO public.magne_job VALUES ('expired', 'expired', 1, 0, 'work', 'double', NULL, 1, 'node', NULL, NULL, 1798321383656, NULL, NULL, NULL, NULL, '{"kind":"expired","message":"it was to begin before 2026-12-26T21:43:01Z (x-magne-expires)","reason":"expired"}', NULL);
INSERT INTO public.magne_job VALUES ('failed', 'failed', 2, 4547048249511749914, 'work', 'fail', 4466006537390914419, 1, 'node', NULL, 1798321383636, 1798321383656, NULL, NULL, '{"args":[1],"kwargs":{}}', NULL, '{"kind":"ValueError","message":"cannot use 1","reason":"max_attempts"}', NULL);
INSERT INTO public.magne_job VALUES ('cancelled', 'cancelled', 2, 0, 'work', 'double', 2424232210341656861, 1, 'node', NULL, NULL, 1798321383664, NULL, 1798321380354, '{"args":[1],"kwargs":{}}', NULL, '{"kind":"cancelled","message":"the task was cancelled by an operator","reason":"cancelled"}', NULL);
INSERT INTO public.magne_job VALUES ('chain', 'done', 2, 9159227898632920043, 'work', 'double', 1305994512449267961, 1, 'node', 'chain.2', 1798321383665, 1798321383669, NULL, NULL, '{"args":[1],"kwargs":{}}', NULL, NULL, NULL);
INSERT INTO public.magne_job VALUES ('delayed-chain', 'done', 2, 853593612367959068, 'work', 'double', 2587669536963156759, 1, 'node', 'delayed-chain.2', 1798321383666, 1798321383670, NULL, NULL, '{"args":[1],"kwargs":{}}', NULL, NULL, NULL);
INSERT INTO public.magne_job VALUES ('unique', 'done', 2, 2531293485618726954, 'work', 'reindex', 7529240774325980061, 1, 'node', NULL, 1798321383665, 1798321383670, NULL, NULL, '{"args":[17],"kwargs":{}}', NULL, NULL, NULL);
INSERT INTO public.magne_job VALUES ('chain.2', 'failed', 2, 9029291329965519214, 'work', 'fail', 944239526640737385, 1, 'node', NULL, 1798321383672, 1798321383675, NULL, NULL, '{"args":[{"n":2,"note":""}],"kwargs":{}}', NULL, '{"kind":"ValueError","message":"cannot use {''n'': 2, ''note'': ''''}","reason":"max_attempts"}', NULL);
INSERT INTO public.magne_job VALUES ('running', 'running', 1, 5567226069563119471, 'work', 'export', 4468041987774309089, 1, 'node', NULL, 1798321383641, 1798321383641, 1798321399106, NULL, '{"args":[],"kwargs":{}}', '{"percent":40,"message":"page 4 of 10"}', NULL, NULL);
INSERT INTO public.magne_job VALUES ('dropped', 'dropped', 2, 5989160912917436730, 'work', 'reindex', 7529240774325980061, 1, 'node', NULL, 1798321386592, 1798321386594, NULL, NULL, '{"args":[17],"kwargs":{}}', NULL, '{"kind":"dropped","message":"a job with the same unique key started after this one was sent, and has succeeded","reason":"dropped"}', NULL);
INSERT INTO public.magne_key VALUES ('lFJnR6mIg3QYoTJ3LQY2PQ', 'unique', 2531293485618726954, 0, 1798321383668);
INSERT INTO public.magne_meta VALUES (1, 1, 'IB44IELTLGW7KUPRZQ5OZRWIHG');
INSERT INTO public.magne_outbox OVERRIDING SYSTEM VALUE VALUES (1, '{"task":"receipt","id":"receipt-17","args":[17],"kwargs":{"to":"Müller"},"headers":{"tenant":"a"},"then":[{"task":"archive","args":[null],"kwargs":{},"into":"0","queue":"mail","delay":60.0}],"queue":"mail","priority":3}', 1, 1798321388767, 0, NULL);
SELECT pg_catalog.setval('public.magne_outbox_seq_seq', 1, true);
ALTER TABLE ONLY public.magne_job
    ADD CONSTRAINT magne_job_pkey PRIMARY KEY (id);
ALTER TABLE ONLY public.magne_key
    ADD CONSTRAINT magne_key_pkey PRIMARY KEY (key);
ALTER TABLE ONLY public.magne_meta
    ADD CONSTRAINT magne_meta_pkey PRIMARY KEY (one);
ALTER TABLE ONLY public.magne_outbox
    ADD CONSTRAINT magne_outbox_pkey PRIMARY KEY (seq);
CREATE INDEX magne_job_queue ON public.magne_job USING btree ((((state || ':'::text) || queue)), updated);
CREATE INDEX magne_job_state ON public.magne_job USING btree (state, updated);
CREATE INDEX magne_job_task ON public.magne_job USING btree ((((state || ':'::text) || task)), updated);
CREATE INDEX magne_key_updated ON public.magne_key USING btree (updated);
CREATE INDEX magne_outbox_due ON public.magne_outbox USING btree (due, seq);
