using System.Runtime.CompilerServices;
using Redis.Server.Engine.Acl;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Execution;

/// <summary>A decoded payload. It is valid until the next one is decoded, which reuses the parser.</summary>
internal ref struct PreparedRequest
{
    public ReadOnlyMemory<byte> Payload; // without its headers
    public Command? Command; // null for a transaction, for a payload that is not a request, and for a rejected command
    public CommandArgs Args; // of a single command, without RAFT.ONCE and its token
    public bool IsQuick; // cheap enough to run on a network thread
    public int Database;
    public CurrentRequest? Circumstances; // the caller's rights, ASKING, script limits; null without headers
    public UserToCheck? User; // set only if permissions need a second check, because the ACL users have changed
    public ReadOnlySpan<byte> UserName; // empty if no header names one
    public bool HasToken; // the request runs at most once (RAFT.ONCE); retries get its stored reply
    public bool IsSkipped; // an operator has skipped the entry, so an error is stored as the reply for its token
    public int StoredReplyVersion; // the RESP version of the stored reply; 0 if unspecified
    public ulong? ResumedFingerprint; // for a blocking command that is proposed again: the original request's hash
    public ReadOnlyMemory<byte> Token; // the idempotency token
    public ReadOnlyMemory<byte> Watched; // a transaction's WATCHed keys, encoded
    public ReadOnlySpan<byte> AsOf; // the state that a proxy's read asks for; empty for any other request
}

/// <summary>Decodes the payloads of entries and reads, and writes the error for one that cannot run.</summary>
/// <remarks>
/// An idempotency token is either in a header, or in the command itself: RAFT.ONCE token SET key value.
/// </remarks>
internal sealed class RequestDecoder(CommandContext context, ApplyTimeAclCheck rights)
{
    // A payload of this size or more is never quick enough to run on a network thread, whatever its command, because
    // just copying it is slow.
    private const int LongPayload = 1024 * 1024;

    private readonly RequestParser _parser = new() { MaxBulkLength = int.MaxValue };
    private readonly ReplicatedUsers _users = ReplicatedUsers.Of(context);
    private readonly CallerCache _callers = new(context);

    /// <summary>
    /// Fills in a new <paramref name="request"/>. A caller that has already parsed the payload passes its command and
    /// the positions of its arguments. Any other caller passes null and no ranges.
    /// </summary>
    /// <returns>Whether the request is quick enough for a network thread. False does not mean failure.</returns>
    public bool Decode(
        ReadOnlyMemory<byte> payload, Command? known, scoped ReadOnlySpan<ArgRange> ranges, ref PreparedRequest request)
    {
        ReadOnlySpan<byte> bytes = payload.Span;
        // Skip a header that only names the default user.
        int headerLength = UserPayload.LengthIfDefault(bytes[0]);
        if (headerLength > 0 && _users.Revision == 0)
        {
            payload = payload[headerLength..]; // usually no user has ever changed, so there is nothing to check
            bytes = bytes[headerLength..];
            request.UserName = "default"u8;
        }

        if (!Envelope.IsBareCommand(bytes))
        {
            payload = Unwrap(payload, ref request);
            bytes = payload.Span;
        }

        request.Payload = payload;
        bool isParsed = bytes[0] == EntryPayload.Command && !ranges.IsEmpty;
        if (!isParsed || known!.Since > context.Version)
            return DecodeUnparsed(bytes, ref request); // this rejects a command that is newer than the group version

        _parser.Restore(ranges);
        request.Command = known;
        request.Args = _parser.Args(bytes);
        return bytes.Length < LongPayload && known.IsQuickCall(request.Args);
    }

    /// <summary>Like Decode, returns whether the request is quick.</summary>
    [MethodImpl(MethodImplOptions.NoInlining)] // inlining would make the fast path zero this method's locals
    private bool DecodeUnparsed(ReadOnlySpan<byte> bytes, ref PreparedRequest request)
    {
        switch (bytes[0])
        {
            case EntryPayload.Command:
                DecodeCommand(bytes, ref request);
                return request.Command is null // only its error remains to be sent
                    || (bytes.Length < LongPayload && request.Command.IsQuickCall(request.Args));
            case EntryPayload.Transaction or EntryPayload.Options:
                return false;
            default:
                // Any other internal entry is quick, unless its kind has a test that says otherwise.
                return context.State.EntryKinds.GetValueOrDefault(bytes[0])?.IsQuick?.Invoke(bytes) ?? true;
        }
    }

    private void DecodeCommand(ReadOnlySpan<byte> bytes, ref PreparedRequest request)
    {
        CommandArgs args = Parse(bytes, out _);
        request.Command = Resolve(args);

        // This overwrites what Unwrap has set. A single command contains its own token, and its header gives only the
        // RESP version. Only a transaction has its token in the header.
        request.HasToken = OnceCommand.WrapsCommand(request.Command, args);
        if (request.HasToken)
        {
            request.Token = request.Payload.Slice(args.Ranges[1].Offset, args.Ranges[1].Length);
            args = OnceCommand.Unwrap(request.Command, args);
            request.Command = Resolve(args);
        }

        request.Args = args;
    }

    /// <summary>
    /// Looks a command up, or writes the error. A command that is newer than the group version is rejected: older
    /// members do not know it and change nothing, so this member must change nothing either.
    /// </summary>
    public Command? Resolve(CommandArgs args)
    {
        Command? command = context.Table.Resolve(args, context.Reply);
        if (command is null || command.Since <= context.Version)
            return command;

        context.Reply.Error(Errors.NotSupportedByAll(command.FullName));
        return null;
    }

    /// <summary>
    /// Parses the first of several RESP commands. The result is valid until the parser is used again.
    /// </summary>
    public CommandArgs Parse(ReadOnlySpan<byte> frames, out int length)
    {
        // Requests are parsed on arrival, so only complete ones enter the log.
        return _parser.Parse(frames, out length) == ParseStatus.Complete && _parser.Count > 0
            ? _parser.Args(frames[..length])
            : throw new InvalidDataException("An entry does not hold a complete command.");
    }

    /// <summary>
    /// Copies the headers of a payload into <paramref name="request"/>, and returns the request inside. If the request
    /// cannot run, this writes the error and returns a tick, which only advances time.
    /// </summary>
    [MethodImpl(MethodImplOptions.NoInlining)]
    private ReadOnlyMemory<byte> Unwrap(ReadOnlyMemory<byte> payload, ref PreparedRequest request)
    {
        Envelope envelope = new(payload.Span);
        int database = envelope.Database;
        if (database < 0)
        {
            // Release 0.2.0 wrote such entries after a repeated transaction in which SELECT had failed.
            context.Reply.Error(Errors.NoSuchDatabase);
            return EntryPayload.TickBytes;
        }

        if (database > 0 && (context.Version < GroupVersion.Databases || context.State.Slots is not null))
        {
            // A sharded cluster has only database 0. So does a cluster whose group version is too low. In that case,
            // older members change nothing for this entry, so this member must change nothing either.
            context.Reply.Error(context.State.Slots is null ? Errors.OnlyFirstDatabase : Errors.NoSelectInCluster);
            return EntryPayload.TickBytes;
        }

        // The "caller" header has the ACL rules that a script or SORT checks while it runs. The "user" header names the
        // user whom the receiving node has checked. If users have changed since, Prepare may return that user for a
        // second check, and replace the caller's rules with the current ones.
        ICaller? caller = envelope.HasCaller ? _callers.Parse(envelope.Caller) : null;
        request.User = envelope.HasUser ? rights.Prepare(envelope.User, ref caller) : null;
        if (envelope.HasUser)
            request.UserName = envelope.User.Name;
        request.Database = database;
        request.AsOf = envelope.AsOf;
        request.ResumedFingerprint = envelope.ResumedFingerprint;
        request.Watched = Envelope.AsMemory(envelope.Watched, payload);
        request.Circumstances = new CurrentRequest
        {
            Caller = caller,
            IsAsking = envelope.IsAsking,
            StatedLimits = envelope.Limits,
            Flags = envelope.Flags,
            ResumedDeadline = envelope.ResumedDeadline,
        };

        // ReplyVersion is 0 without a OncePayload header, which only a request with a token can have.
        bool hasToken = envelope.ReplyVersion > 0;
        if (hasToken && context.Version < (envelope.HasLocalReplies ? GroupVersion.Fences : GroupVersion.Once))
        {
            context.Reply.Error(Errors.NotSupportedByAll(OnceCommand.Row.Name)); // older members skip it too
            return EntryPayload.TickBytes;
        }

        request.StoredReplyVersion = envelope.ReplyVersion;
        request.HasToken = hasToken;
        request.Token = Envelope.AsMemory(envelope.Token, payload);
        return Envelope.AsMemory(envelope.Request, payload);
    }
}
