using System.Text;

namespace Redis.Server.Proxy;

internal enum ReplyMode : byte
{
    On,
    Off,
    Skip,
}

internal enum CacheMode : byte
{
    None,

    /// <summary>The client caches, and a push on this connection can make it flush its cache.</summary>
    Flushable,

    /// <summary>The client caches in a way that a new node cannot continue, so only a close protects it.</summary>
    Unmovable,
}

/// <summary>What follows from a reply to a request that restores a setting.</summary>
internal enum RestoreResult : byte
{
    Continue,

    /// <summary>The settings must be restored in another way, on a new link.</summary>
    Repeat,
    Fail,
}

/// <summary>
/// What a client has set on its connection, as the requests that set it again at another node. A command counts once
/// it has succeeded, so these are the settings under which the oldest unanswered call was sent.
/// </summary>
internal sealed class ConnectionSettings
{
    private const string TrackingKey = "tracking";

    // In the order of their calls. A later call replaces the one with the same key.
    private readonly List<Setting> _settings = [];

    // For each request of Restore that has no reply yet: its setting, or null for a login.
    private readonly Queue<Setting?> _due = [];

    // The first settings, which the present user may not make. They are restored with the logins of their time.
    private int _ofEarlierUsers;

    /// <summary>An AUTH request; null if the client has not logged in.</summary>
    public byte[]? Login { get; private set; }

    public int Protocol { get; private set; } = 2;

    /// <summary>The SELECT request of the present database.</summary>
    public byte[] Database => _settings.Find(static one => one.Key == "select")?.Request ?? Frames.SelectDefault;

    public bool NeedsLogin { get; set; }

    public ReplyMode ReplyMode { get; set; }

    public CacheMode CacheMode { get; private set; }

    public static ReplyMode? ReplyModeOf(CommandArgs args) =>
        args.Is(2, "on"u8) ? ReplyMode.On
        : args.Is(2, "off"u8) ? ReplyMode.Off
        : args.Is(2, "skip"u8) ? ReplyMode.Skip
        : null;

    public static bool IsSetBy(Verb verb) => verb is >= Verb.Auth and <= Verb.ClientReply;

    /// <summary>Whether a reply to <see cref="Restore"/> is due.</summary>
    public bool IsRestoring => _due.Count > 0;

    /// <summary>Sends the requests that restore the settings. An earlier login is sent only if it is needed.</summary>
    public void Restore(ILink node)
    {
        _due.Clear();
        byte[]? login = null;
        for (int i = 0; i <= _settings.Count; i++)
        {
            byte[]? wanted = i < _ofEarlierUsers ? _settings[i].Login : Login;
            if (wanted != login)
                Send(node, wanted ?? Frames.Reset, setting: null);

            login = wanted;
            if (i < _settings.Count)
                Send(node, _settings[i].Request, _settings[i]);
        }
    }

    public RestoreResult OnRestoreReply(ReadOnlySpan<byte> reply)
    {
        Setting? setting = _due.Dequeue();
        if (!Frames.IsError(reply))
            return RestoreResult.Continue;

        // Only the last login must still be valid.
        if (setting is null)
            return _due.Contains(null) ? RestoreResult.Continue : RestoreResult.Fail;

        int position = _settings.IndexOf(setting);
        if (position >= _ofEarlierUsers && setting.Login != Login)
        {
            _ofEarlierUsers = position + 1;
            return RestoreResult.Repeat;
        }

        return setting.ChangesReplies ? RestoreResult.Fail : RestoreResult.Continue;
    }

    public void OnSucceeded(in Call call, CommandArgs args)
    {
        switch (call.Verb)
        {
            case Verb.Auth:
                Login = Frames.Request(args.ToList());
                break;
            case Verb.Hello when args.Count > 1:
                OnHello(args);
                break;
            case Verb.Select or Verb.Setting:
                Set(KeyOf(call.Row, args), args.ToList(), changesReplies: call.Verb == Verb.Select);
                break;
            case Verb.Tracking:
                OnTracking(args);
                break;
            case Verb.ClientReply when ReplyMode != ReplyMode.Off || ReplyModeOf(args) == ReplyMode.On:
                ReplyMode = ReplyModeOf(args)!.Value;
                break;
            case Verb.Reset:
                Remove(static one => !one.Key.StartsWith("lib-", StringComparison.Ordinal));
                Login = null;
                Protocol = 2;
                ReplyMode = ReplyMode.On;
                CacheMode = CacheMode.None;
                break;
        }
    }

    private static string KeyOf(CommandRow row, CommandArgs args) => row.Name switch
    {
        "client|setinfo" => Encoding.ASCII.GetString(args[2]).ToLowerInvariant(),
        "readwrite" => "readonly",
        _ => row.Name,
    };

    /// <summary>The login is kept apart, because a later one replaces it.</summary>
    private void OnHello(CommandArgs args)
    {
        List<byte[]> hello = [args[0].ToArray(), args[1].ToArray()];
        for (int i = 2; i < args.Count; i += args.Is(i, "auth"u8) ? 3 : 2)
        {
            if (args.Is(i, "auth"u8))
                Login = Frames.Request(args.From(i).ToList().GetRange(0, 3));
            else
                hello.AddRange([args[i].ToArray(), args[i + 1].ToArray()]);
        }

        Protocol = args.Is(1, "3"u8) ? 3 : 2;
        if (Protocol == 2 && CacheMode == CacheMode.Flushable)
            CacheMode = CacheMode.Unmovable;

        Set(hello.Count > 2 ? "hello-with-name" : "hello", hello, changesReplies: true);
    }

    /// <summary>A redirection names a connection of the old node, and a second call adds to the first.</summary>
    private void OnTracking(CommandArgs args)
    {
        bool isFlushable = Protocol == 3 && CacheMode == CacheMode.None;
        for (int i = 3; i < args.Count; i++)
            isFlushable &= !args.Is(i, "redirect"u8);

        Remove(static one => one.Key == TrackingKey);
        CacheMode = args.Is(2, "off"u8) ? CacheMode.None
            : isFlushable ? CacheMode.Flushable
            : CacheMode.Unmovable;
        if (CacheMode == CacheMode.Flushable)
            Set(TrackingKey, args.ToList(), changesReplies: true);
    }

    private void Set(string key, List<byte[]> words, bool changesReplies)
    {
        Remove(one => one.Key == key);
        _settings.Add(new Setting(key, Frames.Request(words), Login, changesReplies));
    }

    private void Remove(Predicate<Setting> match)
    {
        _settings.RemoveAll(match);
        _ofEarlierUsers = 0;
    }

    private void Send(ILink node, byte[] request, Setting? setting)
    {
        node.Send(request);
        _due.Enqueue(setting);
    }

    /// <param name="Key">What it sets.</param>
    /// <param name="Request">Sets it again.</param>
    /// <param name="Login">The login with which it was made.</param>
    /// <param name="ChangesReplies">Whether the connection must end if it cannot be restored.</param>
    private sealed record Setting(string Key, byte[] Request, byte[]? Login, bool ChangesReplies);
}
