using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Security;

namespace Redis.Server.Frontend.Clients;

/// <summary>
/// Checks an unconfirmed login again once this node has caught up, and closes its connection if the password was
/// revoked. No request waits for this, and an idle connection is checked too. Thread-safe.
/// </summary>
internal sealed class LoginVerifier(IReadBarrier readBarrier, NodeStatus nodeStatus, ClientRegistry clients)
{
    private bool _isDue;

    /// <summary>Begins the barriers that decide the client's logins, if any are needed.</summary>
    public void Verify(ClientConnection client)
    {
        Verify(client, client.Info.Logins.Current);
        foreach (ClientLogin earlier in client.Info.Logins.Earlier)
            Verify(client, earlier);
    }

    public void VerifyAtNextTick() => Volatile.Write(ref _isDue, true);

    public void OnTick()
    {
        if (nodeStatus.State != NodeState.Up || !Interlocked.Exchange(ref _isDue, false))
            return;

        foreach (ClientConnection client in clients.InAnyOrder)
            Verify(client);
    }

    private void Verify(ClientConnection client, ClientLogin login)
    {
        if (!login.IsUnconfirmed)
            return;

        if (nodeStatus.State != NodeState.Up)
            VerifyAtNextTick();
        else if (login.TryAwaitBarrier())
            BeginBarrier(client, login);
    }

    private void BeginBarrier(ClientConnection client, ClientLogin login) =>
        readBarrier.BeginAcrossElections(hasPassed =>
        {
            if (!hasPassed || nodeStatus.State != NodeState.Up)
            {
                login.OnBarrierFailed();
                VerifyAtNextTick();
            }
            else if (!client.Info.Logins.TryConfirm(login))
            {
                client.End(ConnectionState.Killed);
            }
        });
}
