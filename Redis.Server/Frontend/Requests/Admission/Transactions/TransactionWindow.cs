namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Limits one client's transactions in flight. A committed one runs even if the client reads no replies, and it often
/// returns much data, as LRANGE with DEL does. Unlike the <see cref="RequestWindow"/>, this one therefore grows only
/// after transactions with small replies have filled it. Network thread only.
/// </summary>
internal sealed class TransactionWindow(RequestQueue requests)
{
    private const int InitialSize = 32;
    private const int MaxSize = 512;

    private readonly Queue<long> _unanswered = new(); // request numbers
    private int _size = InitialSize;
    private long _outputAtLastExec;

    /// <summary>Whether the connection must drain.</summary>
    public bool IsFull => _unanswered.Count >= _size;

    public void Add(ClientRequest exec)
    {
        _outputAtLastExec = requests.Output.BytesAppended;
        while (_unanswered.TryPeek(out long oldest) && oldest <= requests.LastAnswered)
            _unanswered.Dequeue();

        _unanswered.Enqueue(exec.Number);
    }

    public void OnDrained()
    {
        if (IsFull)
        {
            long replyBytes = Math.Max(1, requests.Output.BytesAppended - _outputAtLastExec);
            double scale = Math.Min(RequestWindow.TargetBytes / replyBytes, RequestWindow.MaxGrowthFactor);
            _size = (int)Math.Clamp(_size * scale, 1, MaxSize);
        }

        _unanswered.Clear();
    }
}
