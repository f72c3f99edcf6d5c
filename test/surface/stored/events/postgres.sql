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
INSERT INTO public.magne_job VALUES ('invoice-1', 'waiting', 2, 7563051720731810947, 'work', 'invoice', 3527513397102322533, 1, 'node', NULL, 1798892480202, 1798892480214, 1798892491616, NULL, '{"args":["Müller 😀"],"kwargs":{}}', NULL, '{"kind":"ValueError","message":"no address for Müller 😀","next":2}', NULL, NULL, NULL, '[{"attempt":1,"started":"2027-01-02T12:21:20.207Z","seconds":0.004,"node":"node","kind":"ValueError","message":"no address for Müller 😀","traceback":"Traceback (most recent call last):\n  File \"/tmp/tmp.je78VrjBTW/app.py\", line 28, in invoice\n    raise ValueError(f\"no address for {customer}\")\nValueError: no address for Müller 😀\n"}]', NULL);
INSERT INTO public.magne_meta VALUES (1, 1, 'KYZ45KJESE5FHOA6PNYK2JV45X');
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
