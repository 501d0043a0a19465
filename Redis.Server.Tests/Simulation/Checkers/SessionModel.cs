using System.Globalization;
using System.Text;
using Redis.Server.Frontend.Requests;

namespace Redis.Server.Tests.Simulation;

/// <summary>What a connection's earlier requests have set.</summary>
internal sealed record SessionState(
    int Database = 0, int Protocol = 2, string User = "default", string? ClientName = null);

/// <summary>
/// A model of one connection. It checks the replies that need no data, and gives every other request the session in
/// which it ran.
/// </summary>
internal sealed class SessionModel(RunHistory history)
{
    private const int Databases = 16;

    private SessionState? _session = new();
    private List<Operation>? _queued;
    private List<Operation> _watches = [];
    private bool _isBroken;

    public static void Check(ClientHistory client, RunHistory history)
    {
        SessionModel model = new(history);
        foreach (Operation operation in client.Operations.TakeWhile(operation => operation.Reply is not null))
        {
            if (Exemptions.LastWordOfProxy(operation))
                return;

            operation.Session = model._session;
            model.Take(operation, operation.Reply!);
        }

        client.Pending?.Session = model._session;
    }

    private static string Word(Operation operation, int index) =>
        Encoding.Latin1.GetString(operation.Inner.Args[index]);

    private static void Expect(Operation operation, Reply reply, string expected)
    {
        string text = SimulatedClient.Format(reply);
        if (reply.Kind == '-' ? !text.StartsWith(expected, StringComparison.Ordinal) : text != expected)
            throw new SimulationException("wrong reply", $"{operation}: expected {expected}, not {text}");
    }

    private void Take(Operation operation, Reply reply)
    {
        switch (operation.Name)
        {
            case "multi":
                Expect(operation, reply, _queued is null ? "OK" : "-ERR MULTI calls can not be nested");
                _queued ??= [];
                break;
            case "exec" when _queued is null:
                Expect(operation, reply, Replies.IsRefusal(reply.Raw) ? "-EXECABORT" : "-ERR EXEC without MULTI");
                _watches = Replies.IsRefusal(reply.Raw) ? [] : _watches;
                break;
            case "exec":
                TakeExec(operation, reply, _queued);
                EndTransaction();
                break;
            case "discard":
                Expect(operation, reply, _queued is null ? "-ERR DISCARD without MULTI" : "OK");
                if (_queued is not null)
                    EndTransaction();

                break;
            case "reset":
                Expect(operation, reply, "RESET");
                _session = new SessionState();
                EndTransaction();
                break;
            case "watch" when _queued is not null:
                Expect(operation, reply, "-");
                _isBroken |= !reply.AsString.StartsWith("ERR WATCH inside", StringComparison.Ordinal);
                break;
            case "watch":
                _watches.Add(operation);
                break;
            case var _ when _queued is not null:
                Expect(operation, reply, reply.Kind == '-' ? "-" : "QUEUED");
                _isBroken |= reply.Kind == '-';
                _queued.Add(operation);
                break;
            case "unwatch":
                Expect(operation, reply, "OK");
                _watches = [];
                break;
            case var _ when operation.Command is LocalCommand:
                TakeLocal(operation, reply);
                break;
            default:
                operation.NeedsOracle = true;
                break;
        }
    }

    private void TakeExec(Operation exec, Reply reply, List<Operation> queued)
    {
        if (_isBroken)
        {
            Expect(exec, reply, Exemptions.RefusalOfResentWrite(exec, history) ? "-TIMEOUT" : "-EXECABORT");
            return;
        }

        (exec.Queued, exec.Watches, exec.NeedsOracle) = (queued, _watches, true);
        if (Replies.IsUnknown(reply.Raw) && queued.Exists(one => one.Command is LocalCommand))
            _session = null;

        if (reply.Kind == '-' || reply.IsNull)
            return;

        if (reply.Elements.Length != queued.Count)
            throw new SimulationException("wrong reply", $"{exec}: {queued.Count} commands were queued");

        for (int i = 0; i < queued.Count; i++)
        {
            if (queued[i].Command is LocalCommand && !Exemptions.LocalReplyLostAtMove(exec, reply.Elements[i]))
                TakeLocal(queued[i], reply.Elements[i]);
        }
    }

    private void TakeLocal(Operation operation, Reply reply)
    {
        if (Replies.IsRefusal(reply.Raw) || Replies.IsUnknown(reply.Raw))
            return;

        switch (operation.Command!.FullName)
        {
            case "ping":
                Expect(operation, reply, "PONG");
                break;
            case "client|tracking":
                Expect(operation, reply, "OK");
                break;
            case "echo":
                Expect(operation, reply, Word(operation, 1));
                break;
            case "select":
                bool exists =
                    int.TryParse(Word(operation, 1), NumberStyles.None, CultureInfo.InvariantCulture, out int number)
                    && number < Databases;
                bool isSharded = history.Features.HasFlag(Features.Groups);
                exists = exists && (!isSharded || number == 0 || Exemptions.SelectBeforeSlotTable(reply));
                Expect(operation, reply, exists ? "OK" : "-ERR");
                _session = exists && _session is not null ? _session with { Database = number } : _session;
                break;
            case "hello" when reply.Kind != '-' && _session is not null:
                _session = _session with { Protocol = Word(operation, 1)[0] - '0' };
                break;
            case "auth" when reply.Kind != '-' && _session is not null:
                _session = _session with { User = Word(operation, 1) };
                break;
            case "client|setname" when _session is not null:
                Expect(operation, reply, "OK");
                _session = _session with { ClientName = Word(operation, 2) };
                break;
            case "client|getname" when _session is not null:
                Expect(operation, reply, _session.ClientName ?? "nil");
                break;
        }
    }

    private void EndTransaction() => (_queued, _watches, _isBroken) = (null, [], false);
}
