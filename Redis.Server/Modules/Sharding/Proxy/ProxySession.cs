using Raft.Storage;

namespace Redis.Server.Modules.Sharding;

/// <summary>A request to be passed on.</summary>
/// <param name="Traits">What the leader must know of it.</param>
/// <param name="Bytes">The frame, or the transaction's payload.</param>
/// <param name="InStream">Its number in the client's stream.</param>
/// <param name="MayWait">It is a command that may wait: its reply may take for ever.</param>
/// <param name="Watching">WATCH: the set that is watched from now on.</param>
/// <param name="Watched">EXEC: the set that decides it.</param>
internal readonly record struct ProxyCandidate(
    ProxyTraits Traits, ReadOnlyMemory<byte> Bytes, long InStream, bool MayWait, WatchSet? Watching, WatchSet? Watched)
{
    public static ProxyCandidate Of(RequestStream stream, ClientRequest request)
    {
        ProxyTraits traits = request.Kind == RequestKind.Write ? ProxyTraits.Writes : ProxyTraits.None;
        return new ProxyCandidate(
            request.Watches is null ? traits : traits | ProxyTraits.EndsWatch,
            Envelope.Keep(Envelope.WithoutLogHeaders(request.Payload.Span), request.Payload),
            request.Number,
            request.MayBlock,
            request.Command?.Has(CommandTraits.Watches) == true ? stream.Watches : null,
            request.Watches);
    }
}

/// <summary>A proxied request that is not answered yet.</summary>
/// <param name="InSession">Its number in the session: the reply names it.</param>
/// <param name="InStream">Its number in the client's stream.</param>
/// <param name="SentAt">When it was passed on (<see cref="Environment.TickCount64"/>).</param>
/// <param name="MayWait">It is a command that may wait: its reply may take for ever.</param>
internal readonly record struct ProxiedCall(long InSession, long InStream, long SentAt, bool MayWait);

/// <summary>
/// One client's requests on one connection to the leader, at the follower's end. A session belongs to its connection
/// and ends with it, and its id is never used again: a reply that comes too late finds nobody.
/// </summary>
internal sealed class ProxySession(long id, RequestStream stream)
{
    private long _asked;
    private (ClientLogin? Login, AclRights? Rights) _told;
    private WatchSet? _watched;

    public long Id => id;

    public RequestStream Stream => stream;

    /// <summary>What was asked and not answered, in order.</summary>
    public Queue<ProxiedCall> Calls { get; } = [];

    /// <summary>
    /// The other side may refuse whatever comes in this session: what it refused is asked again in another one.
    /// </summary>
    public bool IsOver { get; set; }

    /// <summary>Whether the leader has to be told (again) how the client is logged in.</summary>
    public bool IsNews(ClientLogin login)
    {
        (ClientLogin? Login, AclRights? Rights) now = (login, login.User.Rights);
        bool isNews = !ReferenceEquals(_told.Login, now.Login) || !ReferenceEquals(_told.Rights, now.Rights);
        _told = now;
        return isNews;
    }

    /// <summary>
    /// A WATCH is passed on. Here its set is dirty from now on: whoever else had to decide about it, because this
    /// session or the leader's office ended, must find that it changed.
    /// </summary>
    public ProxyTraits Watch(WatchSet watches)
    {
        bool begins = watches.Count == 0 && !watches.IsDirty;
        watches.MakeDirty();
        if (begins)
            _watched = watches;

        return begins ? ProxyTraits.BeginsWatch : ProxyTraits.None;
    }

    /// <summary>An EXEC ends the watching: answers what the leader was told of.</summary>
    public WatchSet? EndWatch()
    {
        WatchSet? told = _watched;
        _watched = null;
        return told;
    }

    public void Ask(long inStream, bool mayWait) =>
        Calls.Enqueue(new ProxiedCall(++_asked, inStream, Platform.TickCount, mayWait));
}
