using System.Net.Sockets;
using KeyValueStore;
using Raft.Storage;

switch (args)
{
    case ["node", string cluster, string number, string address, .. string[] rest]
        when int.TryParse(number, out int id) && rest is [] or ["child"]:
        // A child's input is a pipe from its parent, which closes however the parent ends.
        if (rest is ["child"])
            new Thread(ExitAtEndOfInput) { IsBackground = true }.Start();

        try
        {
            using Node node = new(cluster, id, address);
            await node.RunAsync(onListening: () => Console.WriteLine($"Listening on {address}."));
            return 0;
        }
        catch (Exception exception) when (exception is SocketException or StorageException or FormatException)
        {
            Console.Error.WriteLine($"node {id} at {address}: {exception.Message}");
            return 1;
        }

    case [] or [not "node", _, _]:
        using (LocalCluster local = new(args is [] ? ["127.0.0.1:7001", "127.0.0.1:7002", "127.0.0.1:7003"] : args))
            return await local.RunAsync();
    default:
        Console.Error.WriteLine("usage: KeyValueStore [IP:PORT IP:PORT IP:PORT] | node CLUSTER ID IP:PORT");
        return 2;
}

static void ExitAtEndOfInput()
{
    Console.In.ReadToEnd();
    Environment.Exit(0);
}
