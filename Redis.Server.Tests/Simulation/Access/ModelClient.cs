namespace Redis.Server.Tests.Simulation;

/// <summary>
/// A connection that compares all that it receives with the <see cref="UserModel"/>. It fails the simulation for an
/// access that the model forbids, and for a refusal of a valid user.
/// </summary>
internal sealed class ModelClient : IDisposable
{
    private readonly UserModel _model;
    private readonly SimulatedClient _connection;
    private readonly SimulatedProcess? _process;
    private readonly Queue<Action<string>> _checks = [];
    private readonly string _user;
    private readonly string _password;
    private readonly int _loginSentAt;

    // The confirmed login whose connection this one has taken over.
    private readonly ModelClient? _first;
    private bool _isConfirmed;
    private bool _isTakenOver;
    private int? _loggedInAt;
    private bool _isLoginRefused;

    // A node that lags cannot tell whether a login came before or after a change.
    private bool _hasLoggedInDuringFault;
    private string? _channel;
    private bool _wasInFault;

    /// <summary>An empty password sends no login.</summary>
    public ModelClient(
        UserModel model, SimulatedNode node, string user, string password, bool usesHello, ModelClient? first)
    {
        (_model, _user, _password, _first) = (model, user, password, first);
        first?._isTakenOver = true;
        _process = node.Process;
        _loginSentAt = model.Acknowledged;
        _connection = first?._connection ?? node.Connect();
        _connection.Received = reply => OnReply(SimulatedClient.Format(reply));
        _connection.Ended = OnEnded;
        if (password.Length > 0)
            Send($"{(usesHello ? "HELLO 2 AUTH" : "AUTH")} {user} {password}", OnLoginReply);
    }

    public SimulatedNode Node => _connection.Node;

    public bool CanSend => !_connection.IsClosed && _channel is null && !_isLoginRefused && !_isTakenOver;

    public bool MayLogInAgain => _isConfirmed && CanSend && IsIdle;

    public bool IsIdle => _connection.IsClosed || _checks.Count == 0;

    public int Served { get; private set; }

    public int Refused { get; private set; }

    /// <summary>Whether its node may lack a leader, and so decide by the users of its own files.</summary>
    public bool IsInFault
    {
        get;
        set
        {
            field = value;
            _wasInFault |= value;
            _hasLoggedInDuringFault |= value && _loggedInAt is null;
        }
    }

    private bool IsSurelyValid => !_isLoginRefused
        && _model.History(_user, _loginSentAt, _hasLoggedInDuringFault ? null : _loggedInAt)
            .All(user => user?.Accepts(_password) == true);

    /// <summary>Sends requests, of which the last one uses the grants. Returns the check of their effect.</summary>
    public Action Use(string[] grants, params string[] requests)
    {
        int sentAt = _model.Acknowledged;
        string what = string.Join("; ", requests);
        foreach (string request in requests[..^1])
            Send(request, static _ => { });

        Send(requests[^1], reply =>
        {
            if (IsDenial(reply))
                CheckRefusal(grants, sentAt, $"{what} gets {reply}");
            else if (!reply.StartsWith('-') && !reply.StartsWith("[-", StringComparison.Ordinal))
                CheckAccess(grants, sentAt, $"{what} gets {reply}");
        });
        return () => CheckAccess(grants, sentAt, $"{what} has taken effect");
    }

    public void Subscribe(string channel)
    {
        _channel = channel;
        Use([$"&{channel}"], $"SUBSCRIBE {channel}");
    }

    /// <summary>Called once all nodes have caught up.</summary>
    public void CheckSurvival()
    {
        if (_loggedInAt is null || _connection.IsClosed || _isTakenOver)
            return;
        if (!MayHaveLoggedIn(_user, _password))
            throw Failure("revoked login survives", "its node has caught up");

        _isConfirmed = true;
    }

    public void Dispose()
    {
        if (!_isTakenOver)
            _connection.Dispose();
    }

    private static bool IsDenial(string reply) =>
        ((string[])["NOPERM", "NOAUTH", "WRONGPASS", "ACL failure", "previous errors"])
            .Any(word => reply.Contains(word, StringComparison.Ordinal));

    private static bool Has(ModelUser? user, string[] grants) => user is not null && grants.All(user.Grants.Contains);

    private bool MayHaveLoggedIn(string name, string password) =>
        _model.History(name, _loginSentAt).Any(user => user?.Accepts(password) == true);

    private void Send(string request, Action<string> check)
    {
        _checks.Enqueue(check);
        _connection.Send(request);
    }

    private void OnReply(string reply)
    {
        // A message holds the version that was acknowledged when it was published.
        if (reply.Trim('[', ']').Split(", ") is ["message", var channel, var version])
            CheckAccess([$"&{channel}"], int.Parse(version, null), $"it gets {reply}", "forbidden message");
        else
            _checks.Dequeue()(reply);
    }

    private void OnLoginReply(string reply)
    {
        if (reply.StartsWith('-'))
        {
            CheckRefusal([], _loginSentAt, $"its login gets {reply}");
            _isLoginRefused = true;
        }
        else
        {
            _loggedInAt = _model.Newest;
        }
    }

    private void CheckAccess(string[] grants, int sentAt, string what, string rule = "revoked permission")
    {
        // After a refused login, the pipelined requests run as the earlier user. The refusal may have been lost.
        List<(string Name, string Password)> logins = _isLoginRefused ? [] : [(_user, _password)];
        if (_loggedInAt is null && _first is null)
            logins.Add(("default", ""));

        logins.RemoveAll(login => !MayHaveLoggedIn(login.Name, login.Password));
        if (_loggedInAt is null && _first is not null)
            logins.Add((_first._user, _first._password));

        if (logins.Count == 0)
            throw Failure("revoked password", what);
        if (!logins.Exists(login => _model.History(login.Name, sentAt).Any(user => Has(user, grants))))
            throw Failure(rule, what);

        Served++;
    }

    private void CheckRefusal(string[] grants, int sentAt, string what)
    {
        if (!IsInFault && IsSurelyValid && _model.History(_user, sentAt).All(user => Has(user, grants)))
            throw Failure("valid user refused", what);

        Refused++;
    }

    private void OnEnded()
    {
        bool waits = _checks.Count > 0 || _channel is not null;
        bool isCausedByFault = _process?.IsAlive != true || (_wasInFault && waits);
        bool hasLostChannel = _channel is not null
            && !_model.History(_user, _loginSentAt).All(user => Has(user, [$"&{_channel}"]));

        // A node that catches up repeats earlier deletions.
        bool isDeleted = _hasLoggedInDuringFault
            ? _model.WasEverDeleted(_user) : _model.History(_user, _loginSentAt).Contains(null);
        if (IsSurelyValid && !isCausedByFault && !hasLostChannel && !isDeleted)
            throw Failure("valid user disconnected", "its connection ends");
    }

    private SimulationException Failure(string rule, string what) =>
        new(rule, $"{_connection}, as {_user} with '{_password}' since version {_loginSentAt}: {what}");
}
