using KeyValueStore;

switch (args)
{
    case ["node", string cluster, string number, string address] when int.TryParse(number, out int id):
        using (Node node = new(cluster, id, address))
            await node.RunAsync();

        return 0;
    case [] or [not "node", _, _]:
        using (LocalCluster local = new(args is [] ? ["127.0.0.1:7001", "127.0.0.1:7002", "127.0.0.1:7003"] : args))
            await local.RunAsync();

        return 0;
    default:
        Console.Error.WriteLine("usage: KeyValueStore [IP:PORT IP:PORT IP:PORT] | node CLUSTER ID IP:PORT");
        return 2;
}
