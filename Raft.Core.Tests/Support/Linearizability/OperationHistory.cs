using System.Diagnostics;

namespace Raft.Core.Tests.Harness.Linearizability;

/// <summary>
/// Records the operations of concurrent clients in real time, for the checker. An operation is recorded when it ends,
/// with a reply or with an unknown outcome. One that certainly had no effect is omitted.
/// </summary>
/// <typeparam name="TCall">A call of the model, such as <see cref="RegisterCall"/>.</typeparam>
internal sealed class OperationHistory<TCall>
{
    private readonly Lock _gate = new();
    private readonly Dictionary<string, List<ClientOperation<TCall>>> _objects = [];

    /// <summary>The clock that all clients share: take it before a request is sent and after its answer came.</summary>
    public static long Now => Stopwatch.GetTimestamp();

    /// <summary>The number of operations recorded.</summary>
    public int Count
    {
        get
        {
            lock (_gate)
                return _objects.Values.Sum(operations => operations.Count);
        }
    }

    /// <summary>Records a completed operation; the call holds the request and the reply.</summary>
    public void Answered(string key, long invoked, TCall call) =>
        Add(key, new ClientOperation<TCall>(invoked, Now, call));

    /// <summary>
    /// Records an operation that timed out or lost its connection. It may take effect later, or never.
    /// </summary>
    public void Lost(string key, long invoked, TCall call) => Add(key, new ClientOperation<TCall>(invoked, null, call));

    /// <summary>Checks each object. Returns null if all are linearizable, otherwise a failure message.</summary>
    public string? FindViolation<TState>(ISequentialModel<TState, TCall> model)
        where TState : notnull
    {
        lock (_gate)
        {
            foreach ((string key, List<ClientOperation<TCall>> operations) in _objects.OrderBy(o => o.Key,
                StringComparer.Ordinal))
            {
                if (LinearizabilityChecker.FindViolation(model, operations) is { } unexplained)
                {
                    return $"{key} is not linearizable: no order of the {operations.Count} operations on it explains {unexplained}";
                }
            }
        }

        return null;
    }

    private void Add(string key, ClientOperation<TCall> operation)
    {
        lock (_gate)
        {
            if (!_objects.TryGetValue(key, out List<ClientOperation<TCall>>? operations))
            {
                operations = [];
                _objects.Add(key, operations);
            }

            operations.Add(operation);
        }
    }
}
